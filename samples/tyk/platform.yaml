# The platform team's objects: the Tyk connection, the class, one Gateway. Keep the credential in a Secret that is not in version
# control.
apiVersion: v1
kind: Secret
metadata:
  name: tyk-connection
  namespace: tyk
stringData:
  TYK_MODE: ce # ce: an open-source gateway; pro: Tyk Dashboard
  TYK_URL: http://gateway.tyk.svc.cluster.local:8080 # CHANGE ME: the API of the gateway, or the Dashboard
  TYK_AUTH: change-me # CHANGE ME: the gateway's secret, or a Dashboard user's API key
  TYK_ORG: ""
---
# The connection for the whole GatewayClass. A user who may edit it controls all Gateways of the class.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata:
  name: tyk
  namespace: tyk
spec:
  secretRef:
    name: tyk-connection
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: tyk
spec:
  controllerName: routewright.dev/tyk
  parametersRef:
    group: tyk.tyk.io
    kind: OperatorContext
    name: tyk
    namespace: tyk
---
# The Service and segment tags of the Tyk gateways that serve this Gateway. Keep this object in the Gateway's namespace.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata:
  name: public
  namespace: tyk
spec:
  dataPlane:
    # The Gateway gets the address of this Service. Listeners may use only its ports.
    serviceRef:
      name: gateway # CHANGE ME
    # With Tyk Dashboard: only gateways with one of these tags load the APIs. The open-source gateway knows no tags.
    tags: []
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: public
  namespace: tyk
spec:
  gatewayClassName: tyk
  infrastructure:
    parametersRef:
      group: tyk.tyk.io
      kind: OperatorContext
      name: public
  listeners:
    - name: http
      protocol: HTTP
      port: 8080 # CHANGE ME: a port of the Service above
      allowedRoutes:
        namespaces:
          from: All
