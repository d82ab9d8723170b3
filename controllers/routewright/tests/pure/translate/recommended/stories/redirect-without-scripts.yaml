# Without scripts, a forwarder carries the query to the leaf that redirects.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: managed, namespace: routewright}
spec: {managed: {javascript: false}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - filters: [{type: RequestRedirect, requestRedirect: {hostname: www.example.com}}]
