apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: secure
  namespace: shop
  annotations:
    cert-manager.io/cluster-issuer: pebble
    routewright.dev/require-authentication: "true"
    routewright.dev/allow-acme-challenges: "true"
spec:
  gatewayClassName: tyk
  listeners:
    - {name: http, protocol: HTTP, port: 80}
    - {name: https, protocol: HTTPS, port: 443, hostname: shop.example.org, tls: {certificateRefs: [{name: shop-tls}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-https, namespace: shop}
spec:
  parentRefs: [{name: secure, sectionName: http}]
  hostnames: [shop.example.org]
  rules:
    - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: keys, namespace: shop}
spec: {apiKey: {}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: secure, sectionName: https}]
  hostnames: [shop.example.org]
  rules:
    - filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}]
      backendRefs: [{name: web, port: WEB_PORT}]
