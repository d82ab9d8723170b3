{{- include "routewright.defaults" . }}
{{- /*
What CEL in the CRDs cannot see, and, where the CRD of GarageBuckets is not this release's, every rule of
spec.websiteExposure. The texts are those of the CRD and of the condition. Names in quotes with an index (`['namespace']`)
are words that CEL reserves.
*/}}
{{- if and .Values.admissionPolicy.enabled (include "routewright.garage" .) }}
{{- $guards := .Values.guards }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "routewright.clusterName" . }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [garage.rajsingh.info]
      apiVersions: ["*"]
      # Not the status, and no deletion.
      resources: [garagebuckets]
      operations: [CREATE, UPDATE]
  # An old object can always be finished: what is being deleted goes through, and so does what leaves those fields as they
  # are that the rules are about.
  matchConditions:
  - name: not-being-deleted
    expression: "!has(object.metadata.deletionTimestamp)"
  {{- $changed := list }}
  {{- range $field := list "websiteExposure" "clusterRef" "website" }}
  {{- $changed = append $changed (printf "(has(object.spec.%s) ? object.spec.%s : {}) != (has(oldObject.spec.%s) ? oldObject.spec.%s : {})" $field $field $field $field) }}
  {{- end }}
  - name: judged-is-new
    expression: {{ printf "oldObject == null || %s" (join " || " $changed) | quote }}
  - name: asks-for-exposure
    expression: "has(object.spec.websiteExposure) && object.spec.websiteExposure != null"
  variables:
  - name: exposure
    expression: "object.spec.websiteExposure"
  - name: own
    expression: "object.metadata.namespace"
  - name: byIngress
    expression: "has(variables.exposure.ingress)"
  - name: clusterNamespace
    expression: "has(object.spec.clusterRef) && 'namespace' in object.spec.clusterRef ? object.spec.clusterRef['namespace'] : ''"
  - name: backend
    expression: "has(variables.exposure.backendRef) ? variables.exposure.backendRef : {}"
  - name: backendNamespace
    expression: "'namespace' in variables.backend ? variables.backend['namespace'] : ''"
  - name: hostnames
    expression: "has(variables.exposure.hostnames) ? variables.exposure.hostnames : []"
  # What guards allow may become less: what an object had before it may keep.
  - name: before
    expression: "oldObject != null && has(oldObject.spec.websiteExposure) && oldObject.spec.websiteExposure != null ? oldObject.spec.websiteExposure : {}"
  - name: hostnamesBefore
    expression: "has(variables.before.hostnames) ? variables.before.hostnames.map(h, h.lowerAscii()) : []"
  {{- if or $guards.allowedIngressAnnotationPrefixes $guards.allowedHTTPRouteAnnotationPrefixes }}
  - name: ingressAnnotationsBefore
    expression: "has(variables.before.ingress) && has(variables.before.ingress.annotations) ? variables.before.ingress.annotations : {}"
  - name: routeAnnotationsBefore
    expression: "has(variables.before.gateway) && has(variables.before.gateway.annotations) ? variables.before.gateway.annotations : {}"
  - name: ingressAnnotations
    expression: "variables.byIngress && has(variables.exposure.ingress.annotations) ? variables.exposure.ingress.annotations : {}"
  - name: routeAnnotations
    expression: "has(variables.exposure.gateway) && has(variables.exposure.gateway.annotations) ? variables.exposure.gateway.annotations : {}"
  {{- end }}
  {{- if $guards.allowedLabelPrefixes }}
  - name: ingressLabelsBefore
    expression: "has(variables.before.ingress) && has(variables.before.ingress.labels) ? variables.before.ingress.labels : {}"
  - name: routeLabelsBefore
    expression: "has(variables.before.gateway) && has(variables.before.gateway.labels) ? variables.before.gateway.labels : {}"
  - name: ingressLabels
    expression: "variables.byIngress && has(variables.exposure.ingress.labels) ? variables.exposure.ingress.labels : {}"
  - name: routeLabels
    expression: "has(variables.exposure.gateway) && has(variables.exposure.gateway.labels) ? variables.exposure.gateway.labels : {}"
  {{- end }}
  validations:
  - expression: "!variables.byIngress || variables.clusterNamespace == '' || variables.clusterNamespace == variables.own"
    messageExpression: "'spec.clusterRef.namespace: is ' + variables.clusterNamespace + ': an Ingress cannot reach a GarageCluster in another namespace; use spec.websiteExposure.gateway'"
    reason: Invalid
  - expression: "!variables.byIngress || variables.backendNamespace == '' || variables.backendNamespace == variables.own"
    messageExpression: "'spec.websiteExposure.backendRef.namespace: is ' + variables.backendNamespace + ': an Ingress can only point to a Service of its own namespace; use gateway'"
    reason: Invalid
  {{- with $guards.allowedHostnameSuffixes }}
  {{- $list := . | toJson }}
  - expression: {{ printf "variables.hostnames.all(h, h.lowerAscii() in variables.hostnamesBefore || %s.exists(s, h.lowerAscii() == s || h.lowerAscii().endsWith('.' + s)))" $list | quote }}
    messageExpression: {{ printf "'spec.websiteExposure.hostnames: ' + variables.hostnames.filter(h, !(h.lowerAscii() in variables.hostnamesBefore) && !%s.exists(s, h.lowerAscii() == s || h.lowerAscii().endsWith('.' + s))).join(', ') + ': not allowed here; allowed are %s and names below'" $list (join ", " .) | quote }}
    reason: Invalid
  {{- end }}
  {{- with $guards.allowedIngressAnnotationPrefixes }}
  {{- $list := . | toJson }}
  - expression: {{ printf "variables.ingressAnnotations.all(k, (k in variables.ingressAnnotationsBefore && variables.ingressAnnotationsBefore[k] == variables.ingressAnnotations[k]) || %s.exists(p, k.startsWith(p)))" $list | quote }}
    messageExpression: {{ printf "'spec.websiteExposure.ingress.annotations: ' + variables.ingressAnnotations.map(k, k).filter(k, !(k in variables.ingressAnnotationsBefore && variables.ingressAnnotationsBefore[k] == variables.ingressAnnotations[k]) && !%s.exists(p, k.startsWith(p))).join(', ') + ': not allowed here; keys may begin with %s'" $list (join ", " .) | quote }}
    reason: Invalid
  {{- end }}
  {{- with $guards.allowedHTTPRouteAnnotationPrefixes }}
  {{- $list := . | toJson }}
  - expression: {{ printf "variables.routeAnnotations.all(k, (k in variables.routeAnnotationsBefore && variables.routeAnnotationsBefore[k] == variables.routeAnnotations[k]) || %s.exists(p, k.startsWith(p)))" $list | quote }}
    messageExpression: {{ printf "'spec.websiteExposure.gateway.annotations: ' + variables.routeAnnotations.map(k, k).filter(k, !(k in variables.routeAnnotationsBefore && variables.routeAnnotationsBefore[k] == variables.routeAnnotations[k]) && !%s.exists(p, k.startsWith(p))).join(', ') + ': not allowed here; keys may begin with %s'" $list (join ", " .) | quote }}
    reason: Invalid
  {{- end }}
  {{- with $guards.allowedLabelPrefixes }}
  {{- $list := . | toJson }}
  - expression: {{ printf "variables.ingressLabels.all(k, (k in variables.ingressLabelsBefore && variables.ingressLabelsBefore[k] == variables.ingressLabels[k]) || %s.exists(p, k.startsWith(p)))" $list | quote }}
    messageExpression: {{ printf "'spec.websiteExposure.ingress.labels: ' + variables.ingressLabels.map(k, k).filter(k, !(k in variables.ingressLabelsBefore && variables.ingressLabelsBefore[k] == variables.ingressLabels[k]) && !%s.exists(p, k.startsWith(p))).join(', ') + ': not allowed here; keys may begin with %s'" $list (join ", " .) | quote }}
    reason: Invalid
  - expression: {{ printf "variables.routeLabels.all(k, (k in variables.routeLabelsBefore && variables.routeLabelsBefore[k] == variables.routeLabels[k]) || %s.exists(p, k.startsWith(p)))" $list | quote }}
    messageExpression: {{ printf "'spec.websiteExposure.gateway.labels: ' + variables.routeLabels.map(k, k).filter(k, !(k in variables.routeLabelsBefore && variables.routeLabelsBefore[k] == variables.routeLabels[k]) && !%s.exists(p, k.startsWith(p))).join(', ') + ': not allowed here; keys may begin with %s'" $list (join ", " .) | quote }}
    reason: Invalid
  {{- end }}
  {{- if not (include "routewright.ownBuckets" .) }}
  - expression: "has(object.spec.website) && has(object.spec.website.enabled) && object.spec.website.enabled == true"
    message: "spec.websiteExposure needs spec.website.enabled: true"
    reason: Invalid
  - expression: "has(variables.exposure.ingress) != has(variables.exposure.gateway)"
    message: "spec.websiteExposure: set exactly one of ingress and gateway"
    reason: Invalid
  - expression: "size(variables.hostnames) <= 16 && variables.hostnames.all(h, size(h) >= 1 && size(h) <= 253)"
    message: "spec.websiteExposure.hostnames: at most 16 names of 1 to 253 characters"
    reason: Invalid
  - expression: "variables.hostnames.all(h, variables.hostnames.exists_one(x, x.lowerAscii() == h.lowerAscii()))"
    message: "spec.websiteExposure.hostnames: each hostname may be listed once"
    reason: Invalid
  - expression: "variables.hostnames.all(h, !h.contains('*'))"
    message: "spec.websiteExposure.hostnames: wildcards are not supported, list each hostname"
    reason: Invalid
  - expression: "variables.hostnames.all(h, !isIP(h))"
    message: "spec.websiteExposure.hostnames: an IP address is not a hostname"
    reason: Invalid
  - expression: "variables.hostnames.all(h, h.contains('*') || isIP(h) || h.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?([.][a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*$'))"
    message: "spec.websiteExposure.hostnames: must be lower-case DNS names without port and trailing dot, labels of at most 63 characters"
    reason: Invalid
  - expression: "!variables.byIngress || ((!has(variables.backend.group) || variables.backend.group == '') && (!has(variables.backend.kind) || variables.backend.kind == 'Service'))"
    message: "spec.websiteExposure.backendRef: an Ingress can only point to a core Service (group \"\", kind Service); use gateway for other kinds"
    reason: Invalid
  - expression: "!has(variables.exposure.backendRef) || (has(variables.backend.name) && size(variables.backend.name) > 0)"
    message: "spec.websiteExposure.backendRef.name: must be set"
    reason: Invalid
  - expression: "!has(variables.backend.port) || (variables.backend.port >= 1 && variables.backend.port <= 65535)"
    message: "spec.websiteExposure.backendRef.port: must be a port from 1 to 65535"
    reason: Invalid
  - expression: "!has(variables.exposure.gateway) || (has(variables.exposure.gateway.parentRefs) && size(variables.exposure.gateway.parentRefs) >= 1 && size(variables.exposure.gateway.parentRefs) <= 32)"
    message: "spec.websiteExposure.gateway.parentRefs: name at least one Gateway and at most 32"
    reason: Invalid
  - expression: "!has(variables.exposure.gateway) || !has(variables.exposure.gateway.parentRefs) || variables.exposure.gateway.parentRefs.all(p, has(p.name) && size(p.name) > 0)"
    message: "spec.websiteExposure.gateway.parentRefs: each needs a name"
    reason: Invalid
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "routewright.clusterName" . }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  policyName: {{ include "routewright.clusterName" . }}
  validationActions: [Deny]
  {{- with .Values.watchNamespaces }}
  # What other releases watch is theirs to judge.
  matchResources:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: {{- toYaml . | nindent 8 }}
  {{- end }}
{{- end }}
