# A stripped prefix takes one API. Another prefix adds a shortcut, and a full path needs a forwarder.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /orders}}]
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /status}}]
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /healthz}}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {value: /cart}}]
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
      backendRefs: [{name: web, port: 80}]
