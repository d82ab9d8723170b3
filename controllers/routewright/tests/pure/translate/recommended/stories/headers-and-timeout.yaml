# Header filters and a timeout stay in the leaf.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - filters:
        - type: RequestHeaderModifier
          requestHeaderModifier: {add: [{name: X-Via, value: edge}], remove: [X-Debug]}
        - type: ResponseHeaderModifier
          responseHeaderModifier: {set: [{name: Cache-Control, value: no-store}]}
      timeouts: {request: 2s}
      backendRefs: [{name: web, port: 80}]
