# Backends that cannot be resolved: the route is accepted, its APIs answer 500, ResolvedRefs tells which.
apiVersion: v1
kind: Service
metadata: {name: web, namespace: other}
spec: {ports: [{port: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: gone, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [gone.example.com]
  rules: [{backendRefs: [{name: web, port: 8080}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: no-grant, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [no-grant.example.com]
  rules: [{backendRefs: [{name: web, namespace: other, port: 8080}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: odd-kind, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [odd-kind.example.com]
  rules: [{backendRefs: [{group: example.com, kind: Bucket, name: web, port: 8080}]}]
