{{- include "routewright.defaults" . }}
{{- /*
A policy cannot look up the class of a route's Gateway, which may not exist yet. It therefore judges by the namespaces in which
our classes may have Gateways. CEL reserves the word `namespace`, so that field is read by index.
*/}}
{{- if and .Values.tyk.enabled .Values.tyk.hostnameOwners.enabled }}
{{- $namespaces := concat .Values.tyk.managed.gatewayNamespaces .Values.tyk.hostnameOwners.gatewayNamespaces | uniq }}
{{- if not $namespaces }}
{{- fail "tyk.hostnameOwners.enabled needs the namespaces of the Gateways: set tyk.managed.gatewayNamespaces, or tyk.hostnameOwners.gatewayNamespaces for a class of your own" }}
{{- end }}
{{- $name := printf "%s-hostnames" (include "routewright.clusterName" .) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [gateway.networking.k8s.io]
      apiVersions: ["*"]
      resources: [httproutes, grpcroutes, listenersets]
      operations: [CREATE, UPDATE]
  matchConditions:
  # An object that has lost its hostname can still lose its finalizer.
  - name: spec-is-new
    expression: "oldObject == null || object.spec != oldObject.spec"
  variables:
  - name: gatewayNamespaces
    expression: {{ toJson $namespaces | quote }}
  - name: spec
    expression: "dyn(object.spec)"
  - name: isSet
    expression: "request.resource.resource == 'listenersets'"
  - name: parents
    expression: "variables.isSet ? [variables.spec.parentRef] : variables.spec.?parentRefs.orValue([])"
  # A namespace decides on its own Gateways and ListenerSets. Another namespace's ListenerSet may belong to any Gateway.
  - name: isJudged
    expression: >-
      variables.parents.exists(p, 'namespace' in p && p['namespace'] != request.namespace
      && (p.kind == 'ListenerSet' || (p.kind == 'Gateway' && p['namespace'] in variables.gatewayNamespaces)))
  - name: field
    expression: "variables.isSet ? 'spec.listeners[].hostname' : 'spec.hostnames'"
  - name: hosts
    expression: "variables.isSet ? variables.spec.listeners.map(l, l.?hostname.orValue('')) : variables.spec.?hostnames.orValue([])"
  - name: domains
    expression: >-
      namespaceObject.metadata.labels
      .filter(l, l.startsWith('hostnames.routewright.dev/') && namespaceObject.metadata.labels[l] == 'true')
      .map(l, '.' + l.split('/')[1].lowerAscii())
  - name: refused
    expression: "variables.hosts.filter(h, !variables.domains.exists(d, ('.' + h).endsWith(d)))"
  validations:
  - expression: "!variables.isJudged || (size(variables.hosts) > 0 && !('' in variables.hosts))"
    messageExpression: "variables.field + ': must be set, because the object would otherwise get the requests for the hosts of other namespaces'"
    reason: Invalid
  - expression: "!variables.isJudged || size(variables.refused) == 0"
    messageExpression: >-
      variables.field + ': ' + string(variables.refused[0]) + ' is not allowed here: ask an administrator for the label
      hostnames.routewright.dev/<domain>=true on Namespace ' + request.namespace
    reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "routewright.labels" . | nindent 4 }}
  {{- include "routewright.annotations" (dict "context" $) }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
