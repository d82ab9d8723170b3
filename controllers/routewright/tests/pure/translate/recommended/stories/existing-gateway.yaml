# An existing Tyk gives the Gateway a port of its own.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: managed, namespace: routewright}
spec:
  env: {mode: ce, url: "http://gateway.tyk.svc:8080", auth: not-shown}
  dataPlanes:
    - serviceRef: {name: public-tyk, namespace: tyk}
      ports: [{port: 80, protocol: HTTP, targetPort: 9001}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - backendRefs: [{name: web, port: 80}]
