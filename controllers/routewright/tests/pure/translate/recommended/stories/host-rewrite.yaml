# Tyk sends another Host only through a hop.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - filters: [{type: URLRewrite, urlRewrite: {hostname: inner.example.com}}]
      backendRefs: [{name: web, port: 80}]
