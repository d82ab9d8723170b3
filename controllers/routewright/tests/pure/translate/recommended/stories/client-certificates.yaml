# A port demands client certificates. The CA is a certificate whose key was thrown away.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk
  tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: clients}]}}}}
  listeners:
    - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: shop}]}, allowedRoutes: {namespaces: {from: All}}}
status:
  conditions: [{type: routewright.dev/DataPlaneReady, status: "True"}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: clients, namespace: tyk}
data:
  ca.crt: |
    -----BEGIN CERTIFICATE-----
    MIIBezCCASGgAwIBAgIUWnySCG6hJl5qaoF0/Vuma90FTSgwCgYIKoZIzj0EAwIw
    EjEQMA4GA1UEAwwHY2xpZW50czAgFw0yNjEyMzAxNjU4MjFaGA8yMTI2MTIwNjE2
    NTgyMVowEjEQMA4GA1UEAwwHY2xpZW50czBZMBMGByqGSM49AgEGCCqGSM49AwEH
    A0IABMnw/PRG8J2uMBfY6Jqxotrg9PN5icxwCUZzxHNMBcsQjdG8Q+BvBzOkx6Bb
    5tE6qKoDM8hqafpLqrZEDsT2CuCjUzBRMB0GA1UdDgQWBBS5R5xKdzl6LQfZp46d
    jUH7ol0QaTAfBgNVHSMEGDAWgBS5R5xKdzl6LQfZp46djUH7ol0QaTAPBgNVHRMB
    Af8EBTADAQH/MAoGCCqGSM49BAMCA0gAMEUCIQC1LyAj9yZay5SMNwZ9B+ZnlGf7
    R1bbLUT1C3V8qc452gIgcybt3xuz2fTpc0MmMOQpknsQsTUOud/L5fq1gpgKNtA=
    -----END CERTIFICATE-----
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.com]
  rules:
    - backendRefs: [{name: web, port: 80}]
