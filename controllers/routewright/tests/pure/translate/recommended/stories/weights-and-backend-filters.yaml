# Weighted backends take turns. A backend with a filter of its own is reached through a hop.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /even}}]
      backendRefs: [{name: web, port: 80, weight: 3}, {name: next, port: 80, weight: 2}]
    - matches: [{path: {value: /marked}}]
      backendRefs:
        - {name: web, port: 80}
        - name: next
          port: 80
          filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Release, value: next}]}}]
