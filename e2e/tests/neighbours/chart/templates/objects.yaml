{{- $typo := ternary "-typo" "" .Values.broken }}
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata: {name: a-cluster}
spec:
  connectTo:
    adminApiEndpoint: {{ .Values.garageUrl }}
    adminTokenSecretRef: {name: garage{{ $typo }}, key: token}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: a-bucket}
spec:
  clusterRef: {name: garage}
  keyPermissions:
    - {keyRef: {name: plain{{ $typo }}}, read: true}
{{- range $name, $class := dict "a-site" "" "a-site-on-ingress" "some" }}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: {{ $name }}}
spec:
  clusterRef: {name: garage}
  website: {enabled: true}
  websiteExposure:
    backendRef: {name: garage, port: {{ $.Values.garagePort }}}
    {{- if $class }}
    ingress: {ingressClassName: {{ $class }}{{ $typo }}}
    {{- else }}
    gateway: {parentRefs: [{name: public{{ $typo }}}]}
    {{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: some}
spec: {controller: example.test/some}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: plain}
spec:
  clusterRef: {name: garage}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: a-key}
spec:
  clusterRef: {name: garage}
  bucketPermissions:
    - {bucketRef: {name: a-site{{ $typo }}}, read: true}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageReferenceGrant
metadata: {name: tenants}
spec:
  from: [{kind: GarageBucket, namespace: team}]
  to: [{kind: GarageCluster}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: a-context}
spec:
  secretRef: {name: tyk{{ $typo }}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: second}
spec:
  controllerName: routewright.dev/tyk
  parametersRef: {group: tyk.tyk.io, kind: OperatorContext, name: a-context, namespace: shop}
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: keys}
spec: {apiKey: {}}
---
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata: {name: a-filter}
spec:
  apiKey: {ownerHeader: {{ ternary "Host" "X-Client" .Values.broken }}}
{{- range list "members" "limited" }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: {{ . }}}
spec:
  parentRefs: [{name: public}]
  hostnames: [{{ . }}.example.org]
  rules:
    - backendRefs: [{name: web, port: {{ $.Values.webPort }}}]
      {{- if eq . "members" }}
      filters: [{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}]
      {{- end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: limits}
data:
  oas.yaml: |
    openapi: 3.0.3
    info: {title: limits, version: 1.0.0}
    paths: {}
    x-tyk-api-gateway:
      info: {name: limits, state: {active: true}}
      upstream: {rateLimit: {enabled: true, rate: 10, per: 1s}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: a-definition}
spec:
  tykOAS: {configmapRef: {name: limits{{ $typo }}, keyName: oas.yaml}}
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: limited}]
{{- range $name, $route := dict "members" "members" "a-policy" (print "members" $typo) }}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: SecurityPolicy
metadata: {name: {{ $name }}}
spec:
  access_rights_array: [{kind: HTTPRoute, name: {{ $route }}}]
{{- end }}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykSession
metadata: {name: a-session}
spec:
  policies: [{name: members{{ $typo }}}]
---
# Routewright has no verdict on the remaining objects, and no tool may wait for one.
apiVersion: tyk.tyk.io/v1alpha1
kind: OperatorContext
metadata: {name: unused}
spec:
  dataPlane: {serviceRef: {name: tyk{{ $typo }}}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykOasApiDefinition
metadata: {name: foreign}
spec:
  tykOAS: {configmapRef: {name: limits, keyName: oas.yaml}}
---
apiVersion: tyk.tyk.io/v1alpha1
kind: SecurityPolicy
metadata: {name: foreign}
spec:
  access_rights_array: [{kind: TykOasApiDefinition, name: foreign}]
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykSession
metadata: {name: foreign}
spec: {alias: foreign}
