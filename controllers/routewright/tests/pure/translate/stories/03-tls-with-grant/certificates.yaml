# A certificate of another namespace, which a grant opens to the Gateways of infra by name; the private one is not granted.
# The test puts a pair that it makes in place of the two marks.
apiVersion: v1
kind: Secret
metadata: {name: wildcard, namespace: certificates}
type: kubernetes.io/tls
stringData:
  tls.crt: "@CERTIFICATE@"
  tls.key: "@KEY@"
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: wildcard, namespace: certificates}
spec:
  from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: infra}]
  to: [{group: "", kind: Secret, name: wildcard}]
