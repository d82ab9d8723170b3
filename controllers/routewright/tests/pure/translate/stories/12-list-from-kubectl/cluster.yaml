apiVersion: v1
items:
- apiVersion: gateway.networking.k8s.io/v1
  kind: GatewayClass
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"GatewayClass"}

        '
    creationTimestamp: '2026-03-01T10:00:01Z'
    generation: 3
    name: tyk
    resourceVersion: '1001'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90001
  spec:
    controllerName: routewright.dev/tyk
    parametersRef:
      group: tyk.tyk.io
      kind: OperatorContext
      name: edge
      namespace: tyk
- apiVersion: tyk.tyk.io/v1alpha1
  kind: OperatorContext
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"OperatorContext"}

        '
    creationTimestamp: '2026-03-01T10:00:02Z'
    generation: 3
    name: edge
    namespace: tyk
    resourceVersion: '1002'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90002
  spec:
    dataPlane:
      serviceRef:
        name: gateway
      tags:
      - edge
    secretRef:
      name: connection
- apiVersion: v1
  data:
    TYK_AUTH: bm90LXNob3du
    TYK_MODE: cHJv
    TYK_ORG: NWU5ZDk1NDRhMWRjZDYwMDAxZDBlZDIw
    TYK_URL: aHR0cDovL2Rhc2hib2FyZC50eWs6MzAwMA==
  kind: Secret
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"Secret"}

        '
    creationTimestamp: '2026-03-01T10:00:03Z'
    name: connection
    namespace: tyk
    resourceVersion: '1003'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90003
  type: Opaque
- apiVersion: v1
  kind: Service
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"Service"}

        '
    creationTimestamp: '2026-03-01T10:00:04Z'
    name: gateway
    namespace: tyk
    resourceVersion: '1004'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90004
  spec:
    clusterIP: 10.96.0.4
    clusterIPs:
    - 10.96.0.4
    internalTrafficPolicy: Cluster
    ipFamilies:
    - IPv4
    ipFamilyPolicy: SingleStack
    ports:
    - name: http
      port: 80
      protocol: TCP
      targetPort: 80
    - name: https
      port: 443
      protocol: TCP
      targetPort: 443
    sessionAffinity: None
    type: LoadBalancer
  status:
    loadBalancer:
      ingress:
      - ip: 192.0.2.10
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"Gateway"}

        '
    creationTimestamp: '2026-03-01T10:00:05Z'
    generation: 3
    name: public
    namespace: infra
    resourceVersion: '1005'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90005
  spec:
    gatewayClassName: tyk
    infrastructure:
      parametersRef:
        group: tyk.tyk.io
        kind: OperatorContext
        name: public
    listeners:
    - allowedRoutes:
        namespaces:
          from: All
      name: http
      port: 80
      protocol: HTTP
- apiVersion: tyk.tyk.io/v1alpha1
  kind: OperatorContext
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"OperatorContext"}

        '
    creationTimestamp: '2026-03-01T10:00:06Z'
    generation: 3
    name: public
    namespace: infra
    resourceVersion: '1006'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90006
  spec:
    dataPlane:
      serviceRef:
        name: gateway
        namespace: tyk
      tags:
      - edge
- apiVersion: v1
  kind: Service
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"Service"}

        '
    creationTimestamp: '2026-03-01T10:00:07Z'
    name: web
    namespace: shop
    resourceVersion: '1007'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90007
  spec:
    clusterIP: 10.96.0.7
    clusterIPs:
    - 10.96.0.7
    internalTrafficPolicy: Cluster
    ipFamilies:
    - IPv4
    ipFamilyPolicy: SingleStack
    ports:
    - port: 8080
      protocol: TCP
      targetPort: 8080
    sessionAffinity: None
    type: ClusterIP
  status:
    loadBalancer: {}
- apiVersion: gateway.networking.k8s.io/v1
  kind: HTTPRoute
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: '{"apiVersion":"...","kind":"HTTPRoute"}

        '
    creationTimestamp: '2026-03-01T10:00:08Z'
    generation: 3
    name: shop
    namespace: shop
    resourceVersion: '1008'
    uid: 7c9e6679-7425-40de-944b-e07fc1f90008
  spec:
    hostnames:
    - shop.example.com
    parentRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: public
      namespace: infra
    rules:
    - backendRefs:
      - group: ''
        kind: Service
        name: web
        port: 8080
        weight: 1
      matches:
      - method: GET
        path:
          type: PathPrefix
          value: /orders
  status:
    parents:
    - conditions: []
      controllerName: example.com/other
      parentRef:
        name: other
kind: List
metadata:
  resourceVersion: ''
