# For a version with AuthenticationFilters: a route with a JWT, a rewrite and a redirect, and a private site.
# The recorder lets the policy of access.yaml open that site.
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: login, namespace: storage}
spec:
  jwt:
    issuer: https://login.example.test
    audiences: [portal]
    jwksURI: https://login.example.test/keys
    claimsToHeaders: [{claim: sub, header: X-User}]
    limit: {rate: 100, per: 60}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: portal, namespace: storage}
spec:
  parentRefs: [{name: public, namespace: tyk, sectionName: http}]
  hostnames: [portal.example.com]
  rules:
    - matches: [{path: {value: /health}}]
      filters:
        - type: ExtensionRef
          extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: login}
      backendRefs: [{name: garage, port: 3903}]
    - matches: [{path: {value: /alive}}]
      filters:
        - type: URLRewrite
          urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /health}}
      backendRefs: [{name: garage, port: 3903}]
    - matches: [{path: {value: /old}}]
      filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            hostname: new.example.com
            path: {type: ReplaceFullPath, replaceFullPath: /}
            statusCode: 301
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: staff, namespace: storage}
spec:
  apiKey: {header: X-Key}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: intranet, namespace: storage}
spec:
  clusterRef: {name: garage}
  globalAlias: intranet.example.com
  website: {enabled: true}
  websiteExposure:
    hostnames: [intranet.example.com]
    backendRef: {name: garage, port: 3902}
    gateway:
      parentRefs: [{name: public, namespace: tyk, sectionName: http}]
      filters:
        - type: ExtensionRef
          extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: staff}
