# The platform team's objects: the Tyk connection, the class, one Gateway. The names fit a release `tyk` of Tyk's chart
# tyk-oss in the namespace `tyk`.
#
# The connection for the whole GatewayClass. A user who may edit it controls all Gateways of the class.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata:
  name: tyk
  namespace: tyk
spec:
  secretRef:
    name: tyk-operator-conf # from Tyk's chart, or from connection.yaml
  # CHANGE ME: remove what your Tyk gateways do not set. With ../tyk-oss.values, they set all of it.
  gateway:
    rawHeaderNames: true
    websockets: true
    javascript: true
    hopPort: 9099
    readinessMarker: true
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
      name: gateway-svc-tyk-tyk-gateway # CHANGE ME: the Service of your Tyk gateways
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
