# A pattern for the path needs a selector and a dispatcher in front of its leaf.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {type: RegularExpression, value: "/orders/[0-9]+"}}]
      backendRefs: [{name: web, port: 80}]
