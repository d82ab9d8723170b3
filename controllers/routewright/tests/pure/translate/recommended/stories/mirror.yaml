# A copy of each request travels over hops to the mirror.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - filters: [{type: RequestMirror, requestMirror: {backendRef: {name: next, port: 80}}}]
      backendRefs: [{name: web, port: 80}]
