# A prefix and an exact path: two public leaves, whose listen paths carry their rank.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /orders}}]
      backendRefs: [{name: web, port: 80}]
    - matches: [{path: {type: Exact, value: /orders/new}}]
      backendRefs: [{name: next, port: 80}]
