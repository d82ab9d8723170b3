# The kinds of routes that `bench tyk kinds` and `bench tyk sites` measure. `catalogue.rs` describes the fields.
# Without a `request`, each host gets GET /app/x, and the Service web must answer.
#
# Each of these words stands for a value, behind a dollar sign:
#   HOST, N             the hostname and the number of a host
#   WEB, CANARY         the ports of the Services web and next, which answer with X-Backend: 0 and 1
#   H2C, TLS            the ports of backends that speak those protocols
#   FILTER, TOKEN       the spec of an AuthenticationFilter, and a credential that passes it
#   KEY                 the beginning of each API key
#   AUTHORITY           the certificate of the CA that has issued the client's
#   OPENAPI, OPTIONS    the text of the file in BENCH_OPENAPI, and spec.openAPI unless that text has Tyk's extension
- name: plain
  stories: [existing-gateway]
  rules:
    - {matches: &app [{path: {value: /app}}], backendRefs: &web [{name: web, port: $WEB}]}

- name: prefix and exact path
  stories: [prefix-and-exact]
  rules:
    - {matches: *app, backendRefs: *web}
    - {matches: [{path: {type: Exact, value: /app/x}}], backendRefs: &next [{name: next, port: $CANARY}]}
  request: {answerHeaders: {x-backend: "1"}}

- name: regular expression
  stories: [regular-expression]
  rules:
    - {matches: [{path: {type: RegularExpression, value: "/app/[0-9]+"}}], backendRefs: *web}
  request: {path: /app/42}

- name: own header and query condition
  stories: [canary]
  rules:
    - matches:
        - {path: {value: /app}, headers: [{name: X-Canary, value: always}]}
        - {path: {value: /app}, queryParams: [{name: canary, value: "1"}]}
      backendRefs: *next
    - {matches: *app, backendRefs: *web}
  request: {headers: {X-Canary: always}, answerHeaders: {x-backend: "1"}}

- name: path shared with a neighbour's method
  stories: [shared-path]
  rules:
    - {matches: *app, backendRefs: *web}
  objects:
    - apiVersion: gateway.networking.k8s.io/v1
      kind: HTTPRoute
      metadata: {namespace: shop, name: neighbour$N}
      spec:
        parentRefs: &http [{namespace: infra, name: edge, sectionName: http}]
        hostnames: [$HOST]
        rules: [{matches: [{path: {value: /app}, method: POST}], backendRefs: *next}]

- name: previews that a header chooses on one host
  divisor: 5
  hostname: previews.example.com
  rules:
    - {matches: [{headers: [{name: X-Preview, value: pr-$N}]}], backendRefs: *web}
  request: {host: previews.example.com, headers: {X-Preview: pr-$N}}

- name: header filters and a timeout
  stories: [headers-and-timeout]
  rules:
    - matches: *app
      filters:
        - {type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: X-Via, value: edge}], remove: [X-Debug]}}
        - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: Cache-Control, value: no-store}]}}
      timeouts: {request: 20s}
      backendRefs: *web
  request: {answerHeaders: {x-backend: "0", cache-control: no-store}}

- name: CORS filter
  stories: [cors]
  rules:
    - matches: *app
      filters: [{type: CORS, cors: {allowOrigins: ["https://page.test"], allowMethods: [GET, PUT]}}]
      backendRefs: *web
  request: {headers: {Origin: "https://page.test"}, answerHeaders: {x-backend: "0", access-control-allow-origin: "https://page.test"}}

- name: host rewritten
  stories: [host-rewrite]
  rules:
    - {matches: *app, filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test}}], backendRefs: *web}

- name: prefix stripped
  stories: [path-rewrites]
  rules:
    - matches: *app
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
      backendRefs: *web

- name: prefix replaced
  stories: [path-rewrites]
  rules: &replaced
    - matches: *app
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]
      backendRefs: *web

- name: prefix replaced, with a definition
  rules: *replaced
  objects: &definition
    - apiVersion: tyk.tyk.io/v1alpha1
      kind: TykOasApiDefinition
      metadata: {namespace: shop, name: r$N}
      spec:
        tykOAS: {configmapRef: {name: definition, keyName: oas.yaml}}
        targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r$N}]
  shared:
    - apiVersion: v1
      kind: ConfigMap
      metadata: {namespace: shop, name: definition}
      data:
        oas.yaml: |
          openapi: 3.0.3
          paths: {}
          x-tyk-api-gateway:
            middleware: {global: {transformRequestHeaders: {enabled: true, add: [{name: X-Team, value: shop}]}}}

- name: full path replaced
  stories: [path-rewrites]
  rules:
    - matches: *app
      filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /healthz}}}]
      backendRefs: *web

- name: weighted backends
  stories: [weights-and-backend-filters]
  rules:
    - {matches: *app, backendRefs: [{name: web, port: $WEB, weight: 3}, {name: next, port: $CANARY, weight: 2}]}
  request: {answerHeaders: {}}

- name: backend with a filter
  stories: [weights-and-backend-filters]
  rules:
    - matches: *app
      backendRefs:
        - {name: web, port: $WEB}
        - name: next
          port: $CANARY
          filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Release, value: next}]}}]
  request: {answerHeaders: {}}

- name: session on one of two Pods
  stories: [session]
  extensions: [session-persistence]
  rules:
    - {matches: *app, sessionPersistence: {type: Cookie, sessionName: cart}, backendRefs: *web}
  shared:
    - apiVersion: discovery.k8s.io/v1
      kind: EndpointSlice
      metadata: {namespace: shop, name: web, labels: {kubernetes.io/service-name: web}}
      addressType: IPv4
      ports: [{port: $WEB}]
      endpoints: &pods [{addresses: [192.0.2.21]}, {addresses: [192.0.2.22]}]

- name: backend with h2c
  stories: [backend-protocols]
  variables: {TYK_GW_MAXCONNTIME: "0"}
  rules:
    - {matches: *app, backendRefs: [{name: other, port: $H2C}]}
  shared:
    - {apiVersion: v1, kind: Service, metadata: &other {namespace: shop, name: other}, spec: {ports: [{port: $H2C, appProtocol: kubernetes.io/h2c}]}}
  request: {answerHeaders: {x-backend: HTTP/2.0}}

- name: backend for WebSockets
  stories: [backend-protocols]
  rules:
    - {matches: *app, backendRefs: [{name: other, port: $WEB}]}
  shared:
    - {apiVersion: v1, kind: Service, metadata: *other, spec: {ports: [{port: $WEB, appProtocol: kubernetes.io/ws}]}}

- name: backend with TLS
  stories: [backend-protocols]
  extensions: [backend-tls]
  rules:
    - {matches: *app, backendRefs: [{name: other, port: $TLS}]}
  shared:
    - {apiVersion: v1, kind: Service, metadata: *other, spec: {ports: [{port: $TLS}]}}
    - apiVersion: gateway.networking.k8s.io/v1
      kind: BackendTLSPolicy
      metadata: *other
      spec:
        targetRefs: [{group: "", kind: Service, name: other}]
        validation: {wellKnownCACertificates: System, hostname: other.shop.svc.cluster.local}
  request: {answerHeaders: {x-backend: HTTP/1.1}}

- name: GRPCRoute
  stories: [grpc]
  extensions: [grpc-routes]
  variables: {TYK_GW_MAXCONNTIME: "0", TYK_GW_PROXYENABLEHTTP2: "true"}
  objects:
    - apiVersion: gateway.networking.k8s.io/v1
      kind: GRPCRoute
      metadata: {namespace: shop, name: r$N}
      spec:
        parentRefs: *http
        hostnames: [$HOST]
        rules: [{matches: [{method: {service: shop.Orders, method: Get}}], backendRefs: [{name: other, port: $H2C}]}]
  shared:
    - {apiVersion: v1, kind: Service, metadata: *other, spec: {ports: [{port: $H2C}]}}
    - apiVersion: discovery.k8s.io/v1
      kind: EndpointSlice
      metadata: {namespace: shop, name: other, labels: {kubernetes.io/service-name: other}}
      addressType: IPv4
      ports: [{port: $H2C}]
      endpoints: *pods
  request:
    isHttp2: true
    method: POST
    path: /shop.Orders/Get
    headers: {Content-Type: application/grpc, TE: trailers}
    answerHeaders: {x-backend: HTTP/2.0}

- name: definition that demands a key
  stories: [definition]
  needsKeys: true
  rules:
    - {matches: *app, backendRefs: *web}
  objects: *definition
  shared:
    - apiVersion: v1
      kind: ConfigMap
      metadata: {namespace: shop, name: definition}
      data:
        oas.yaml: |
          openapi: 3.0.3
          paths: {}
          components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}
          security: [{key: []}]
          x-tyk-api-gateway:
            server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}
  request: {headers: {Authorization: $KEY-r$N}}

- name: broken definition
  stories: [broken-definition]
  rules:
    - {matches: *app, backendRefs: *web}
  objects: *definition
  request: {status: 500, answerHeaders: {}}

- name: JWT filter
  stories: [authentication-filter]
  rules:
    - matches: *app
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: r$N}}]
      backendRefs: *web
  objects:
    - {apiVersion: routewright.dev/v1alpha1, kind: AuthenticationFilter, metadata: {namespace: shop, name: r$N}, spec: $FILTER}
  request: {headers: {Authorization: $TOKEN}}

- name: true client address
  clientAddress: {}
  rules:
    - {matches: *app, backendRefs: *web}

- name: limit by networks
  rules: &limited
    - matches: *app
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: LimitFilter, name: office}}]
      backendRefs: *web
  shared:
    - apiVersion: routewright.dev/v1alpha1
      kind: LimitFilter
      metadata: {namespace: shop, name: office}
      spec: {allow: [127.0.0.0/8, "2001:db8::/32"]}

- name: limit by a rate for the route
  rules: *limited
  shared:
    - apiVersion: routewright.dev/v1alpha1
      kind: LimitFilter
      metadata: {namespace: shop, name: office}
      spec: {rate: {requests: 1000000, per: 1s, by: Route}}

- name: limit by networks and a rate for each address
  stories: [limit-filter]
  rules: *limited
  shared:
    - apiVersion: routewright.dev/v1alpha1
      kind: LimitFilter
      metadata: {namespace: shop, name: office}
      spec: {allow: [127.0.0.0/8], rate: {requests: 1000000, per: 1s, by: Address}}

- name: host of a ListenerSet
  stories: [listener-set]
  gateway: {allowedListeners: {namespaces: {from: All}}}
  objects:
    - apiVersion: gateway.networking.k8s.io/v1
      kind: ListenerSet
      metadata: {namespace: shop, name: r$N}
      spec:
        parentRef: {namespace: infra, name: edge}
        listeners: [{name: own, port: 80, protocol: HTTP, hostname: $HOST}]
    - apiVersion: gateway.networking.k8s.io/v1
      kind: HTTPRoute
      metadata: {namespace: shop, name: r$N}
      spec:
        parentRefs: [{kind: ListenerSet, name: r$N}]
        rules: [{matches: *app, backendRefs: *web}]
  shared:
    - apiVersion: gateway.networking.k8s.io/v1
      kind: HTTPRoute
      metadata: {namespace: shop, name: wildcard}
      spec: {parentRefs: *http, hostnames: ["*.example.com", "*.example.org"], rules: [{backendRefs: *next}]}

- name: HTTPS
  stories: [https-and-redirect]
  isSecure: true
  rules:
    - {matches: *app, backendRefs: *web}

- name: HTTPS with client certificates
  stories: [client-certificates]
  isSecure: true
  gateway: {tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: clients}]}}}}}
  rules:
    - {matches: *app, backendRefs: *web}
  shared:
    - {apiVersion: v1, kind: ConfigMap, metadata: {namespace: infra, name: clients}, data: {ca.crt: $AUTHORITY}}

- name: redirect to HTTPS
  stories: [https-and-redirect]
  rules:
    - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]
  request: {path: "/app/x?b=%2F&a=1", status: 301, answerHeaders: {location: "https://$HOST/app/x?b=%2F&a=1"}}

- name: redirect with a target for each host
  rules: &moved
    - filters: [{type: RequestRedirect, requestRedirect: {hostname: www.$HOST}}]
  request: {path: "/app/x?b=%2F&a=1", status: 302, answerHeaders: {location: "http://www.$HOST/app/x?b=%2F&a=1"}}

- name: redirect without scripts
  stories: [redirect-without-scripts]
  managed: {javascript: false}
  rules: *moved
  request: {path: "/app/x?a=1", status: 302, answerHeaders: {location: "http://www.$HOST/app/x?a=1"}}

- name: mirror
  stories: [mirror]
  isMirrored: true
  rules:
    - {matches: *app, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: next, port: $CANARY}}}], backendRefs: *web}

- name: mirror of a tenth
  isMirrored: true
  rules:
    - matches: *app
      filters: [{type: RequestMirror, requestMirror: {backendRef: {name: next, port: $CANARY}, percent: 10}}]
      backendRefs: *web

- name: OpenAPI document
  rules: [{matches: *app, backendRefs: *web}]
  objects:
    - &validation
      apiVersion: tyk.tyk.io/v1alpha1
      kind: TykOasApiDefinition
      metadata: {namespace: shop, name: r$N}
      spec:
        tykOAS: {configmapRef: {name: openapi, keyName: document}}
        openAPI: $OPTIONS
        targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r$N}]
  shared: &openapi [{apiVersion: v1, kind: ConfigMap, metadata: {namespace: shop, name: openapi}, data: {document: $OPENAPI}}]
  request: {path: /app/pets/7}

- name: OpenAPI document on 16 paths
  divisor: 300
  rules:
    - backendRefs: *web
      matches: [
        {path: {value: /app}}, {path: {value: /app/pets}}, {path: {value: /app/owners}}, {path: {value: /app/pettypes}},
        {path: {value: /app/visits}}, {path: {value: /app/specialties}}, {path: {value: /app/vets}}, {path: {value: /app/users}},
        {path: {value: /app/v2}}, {path: {value: /app/v2/pets}}, {path: {value: /app/v2/owners}}, {path: {value: /app/oops}},
        {path: {value: /app/owners/1}}, {path: {value: /app/pets/1}}, {path: {value: /app/vets/1}}, {path: {value: /app/visits/1}}]
  objects: [*validation]
  shared: *openapi
  request: {path: /app/pets/7}

- name: OpenAPI document on 16 hosts
  divisor: 300
  objects:
    - *validation
    - apiVersion: gateway.networking.k8s.io/v1
      kind: HTTPRoute
      metadata: {namespace: shop, name: r$N}
      spec:
        parentRefs: [{namespace: infra, name: edge, sectionName: http}]
        hostnames: [$HOST, b$HOST, c$HOST, d$HOST, e$HOST, f$HOST, g$HOST, h$HOST, i$HOST, j$HOST, k$HOST, l$HOST, m$HOST, n$HOST, o$HOST, p$HOST]
        rules: [{matches: *app, backendRefs: *web}]
  shared: *openapi
  request: {path: /app/pets/7}
