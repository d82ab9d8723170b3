# A header or a parameter chooses the backend. One route has the path, so one leaf serves all three matches.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - matches:
        - {path: {value: /cart}, headers: [{name: X-Canary, value: always}]}
        - {path: {value: /cart}, queryParams: [{name: canary, value: "1"}]}
      backendRefs: [{name: next, port: 80}]
    - matches: [{path: {value: /cart}}]
      backendRefs: [{name: web, port: 80}]
