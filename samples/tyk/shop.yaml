# The application team's objects: its Service and the route to it.
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: shop
spec:
  selector:
    app: web # CHANGE ME: Pods that speak plain HTTP
  ports:
    - port: 80
      targetPort: 3000 # CHANGE ME: the port of those Pods
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
  namespace: shop
spec:
  parentRefs:
    - name: public
      namespace: tyk
  hostnames:
    - shop.example.com # CHANGE ME
  rules:
    - matches:
        - path:
            type: PathPrefix
            value: /orders
      backendRefs:
        - name: web
          port: 80
