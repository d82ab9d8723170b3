# A filter demands a JWT on one rule, and the route has its own policy for the tokens.
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: login, namespace: shop}
spec:
  jwt:
    issuer: https://login.example.com
    audiences: [shop]
    jwksURI: https://login.example.com/keys
    claimsToHeaders: [{claim: sub, header: X-User}]
    limit: {rate: 100, per: 60}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /api}}]
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: login}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /health}}]
      backendRefs: [{name: web, port: 80}]
