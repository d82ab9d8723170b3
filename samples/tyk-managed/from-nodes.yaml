# Opens Tyk's API to the nodes, for an operator with `hostNetwork`. The API still demands its secret.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: from-nodes, namespace: tyk}
spec:
  podSelector: {matchLabels: {routewright.dev/data-plane: public-tyk}}
  policyTypes: [Ingress]
  ingress:
    # CHANGE ME: the addresses from which nodes reach Pods, such as those of their tunnels. These are kind's.
    - from: [{ipBlock: {cidr: 172.18.0.0/16}}, {ipBlock: {cidr: "fc00:f853:ccd:e793::/64"}}]
      ports: [{port: 63096}]
