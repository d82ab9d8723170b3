# Seeds of the fuzzer: objects that use every extension, on the platform of the story 01-simple.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: edge, namespace: tyk}
spec:
  secretRef: {name: connection}
  dataPlane: {serviceRef: {name: gateway}}
  gateway: {rawHeaderNames: true, websockets: true, hopPort: 9100, reservedPorts: [8080]}
  dataPlanes:
    - gateways: [infra/public]
      serviceRef: {name: gateway}
      ports: [{port: 80, protocol: HTTP, targetPort: 9001}, {port: 443, protocol: HTTPS, targetPort: 9002}]
    - {selector: {matchLabels: {zone: internal}}, contextName: internal}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: infra}
spec:
  gatewayClassName: tyk
  addresses: [{type: IPAddress, value: 192.0.2.10}]
  allowedListeners: {namespaces: {from: All}}
  listeners:
    - {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
    - {name: admin, port: 80, protocol: HTTP, hostname: admin.example.com}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: team, namespace: shop}
spec:
  parentRef: {name: public, namespace: infra}
  listeners: [{name: http, port: 80, protocol: HTTP, hostname: "*.team.example.com"}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: matches, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}, {kind: ListenerSet, name: team}]
  hostnames: [shop.example.com, "*.example.com"]
  rules:
    - matches:
        - {path: {type: Exact, value: /orders}, headers: [{name: X-Canary, value: always}]}
        - {path: {type: RegularExpression, value: "/orders/([0-9]+|new)"}, method: POST}
        - queryParams: [{name: v, value: "2"}, {type: RegularExpression, name: user, value: "[a-z]{2,8}"}]
        - headers: [{type: RegularExpression, name: X-Team, value: "red|blue"}]
      backendRefs: [{name: web, port: 8080}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: filters, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /api}}]
      timeouts: {request: 5s, backendRequest: 1500ms}
      filters:
        - {type: URLRewrite, urlRewrite: {hostname: api.internal, path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}
        - {type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: X-Via, value: edge}]}}
      backendRefs:
        - name: web
          port: 8080
          weight: 3
          filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Side, value: left}]}}]
        - {name: web, port: 8080}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: answers, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  rules:
    - matches: [{path: {value: /basket}}]
      filters:
        - type: RequestRedirect
          requestRedirect: {scheme: https, port: 8443, statusCode: 308, path: {type: ReplacePrefixMatch, replacePrefixMatch: /cart}}
    - matches: [{path: {value: /open}}]
      filters:
        - type: CORS
          cors:
            allowOrigins: ["https://app.example.com", "https://*.example.org"]
            allowMethods: ["*"]
            allowHeaders: [X-Token]
            exposeHeaders: [X-Total]
            allowCredentials: true
            maxAge: 60
      backendRefs: [{name: web, port: 8080}]
