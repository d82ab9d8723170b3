# Prefix and full path rewrites, and header changes for one method only.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: rewrites, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /v1}}]
      filters:
        - {type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /api/v1}}}
      backendRefs: [{name: web, port: 8080}]
    - matches: [{path: {value: /strip}}]
      filters:
        - {type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}
      backendRefs: [{name: web, port: 8080}]
    - matches: [{path: {value: /legacy}, method: GET}]
      filters:
        - {type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /index.html}}}
        - type: RequestHeaderModifier
          requestHeaderModifier: {set: [{name: x-legacy, value: "yes"}], remove: [cookie]}
      backendRefs: [{name: web, port: 8080}]
    - matches: [{path: {value: /legacy}, method: POST}]
      backendRefs: [{name: web, port: 8080}]
