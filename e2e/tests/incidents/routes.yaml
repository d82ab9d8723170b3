# An application with an open route, and a route that needs a key.
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec: {terminationGracePeriodSeconds: 1, containers: [{name: app, image: $APP_IMAGE}]}
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {selector: {app: app}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: shop}]
  hostnames: [shop.test]
  rules: [{backendRefs: [{name: app, port: 80}]}]
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: keys}
spec: {apiKey: {}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: keys}
spec:
  parentRefs: [{name: shop}]
  hostnames: [keys.test]
  rules:
  - filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}]
    backendRefs: [{name: app, port: 80}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: SecurityPolicy
metadata: {name: keys}
spec: {access_rights_array: [{kind: HTTPRoute, name: keys}]}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykSession
metadata: {name: ada}
spec: {policies: [{name: keys}]}
