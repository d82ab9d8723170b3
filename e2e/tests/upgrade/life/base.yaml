# What every version manages. The Services have fixed addresses below the range that the API server assigns.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata: {name: garage, namespace: storage}
spec:
  connectTo:
    adminApiEndpoint: http://garage.storage.svc.cluster.local:3903
    adminTokenSecretRef: {name: garage-admin-token, key: token}
  webApi: {rootDomain: .web.example.com}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageReferenceGrant
metadata: {name: shop, namespace: storage}
spec:
  from: [{kind: GarageBucket, namespace: shop}]
  to: [{kind: GarageCluster, name: garage}]
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: docs, namespace: storage}
spec:
  clusterRef: {name: garage}
  globalAlias: drafts
  quotas: {maxSize: 1Gi, maxObjects: 1000}
  website: {enabled: true, indexDocument: index.html, errorDocument: 404.html}
  websiteExposure:
    backendRef: {name: garage, port: 3902}
    ingress:
      ingressClassName: contour
      annotations: {example.com/team: docs, example.com/ttl: "300"}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: blog, namespace: storage}
spec:
  clusterRef: {name: garage}
  deletionPolicy: Retain
  website: {enabled: true}
  websiteExposure:
    backendRef: {name: garage, port: 3902}
    gateway:
      parentRefs: [{name: public, namespace: tyk, sectionName: http}]
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: uploads, namespace: shop}
spec:
  clusterRef: {name: garage, namespace: storage}
  lifecycle:
    rules: [{id: temporary-files, filter: {prefix: tmp/}, expirationDays: 7}]
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: short-lived, namespace: storage}
spec:
  clusterRef: {name: garage}
---
apiVersion: v1
kind: Service
metadata: {name: edge, namespace: tyk}
spec:
  clusterIP: 10.96.0.50
  selector: {app.kubernetes.io/name: tyk}
  ports: [{name: http, port: 80, targetPort: http}, {name: https, port: 443, targetPort: https}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: tyk, namespace: tyk}
spec:
  secretRef: {name: connection}
  dataPlane: {serviceRef: {name: edge}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: tyk}
spec:
  controllerName: routewright.dev/tyk
  parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: tyk, namespace: tyk}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk
  listeners:
    - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
    - name: https
      protocol: HTTPS
      port: 443
      hostname: shop.example.com
      tls: {certificateRefs: [{name: certificate}]}
      allowedRoutes: {namespaces: {from: All}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {clusterIP: 10.96.0.51, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: web-next, namespace: shop}
spec: {clusterIP: 10.96.0.52, ports: [{port: 80}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: access, namespace: shop}
data:
  oas.yaml: |
    openapi: 3.0.3
    info: {title: access, version: 1.0.0}
    paths: {}
    components: {securitySchemes: {apiKey: {type: apiKey, in: header, name: Authorization}}}
    security: [{apiKey: []}]
    x-tyk-api-gateway:
      info: {name: access, state: {active: true}}
      server: {authentication: {enabled: true, securitySchemes: {apiKey: {enabled: true}}}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: access, namespace: shop}
spec:
  tykOAS: {configmapRef: {name: access, keyName: oas.yaml}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: orders}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: orders, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk, sectionName: https}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {type: PathPrefix, value: /orders}}]
      filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Env, value: prod}]}}]
      backendRefs: [{name: web, port: 80, weight: 9}, {name: web-next, port: 80, weight: 1}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: pages, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk, sectionName: http}]
  hostnames: [beta.example.com]
  rules:
    - matches: [{path: {type: PathPrefix, value: /health}}]
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /healthz}}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {type: PathPrefix, value: /catalog}, method: GET}]
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {type: PathPrefix, value: /help}}]
      filters:
        - type: RequestRedirect
          requestRedirect: {scheme: https, hostname: help.example.com, path: {type: ReplaceFullPath, replaceFullPath: /}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: short-lived, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk, sectionName: http}]
  hostnames: [short-lived.example.com]
  rules: [{backendRefs: [{name: web, port: 80}]}]
