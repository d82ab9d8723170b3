# What the quick start's Gateway needs if the namespaces `tyk` and `shop` deny all traffic by default. Routewright's own
# policies admit the clients, the operator, and Tyk at Valkey. The Gateway's name is the first part of each label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: from-public-tyk, namespace: tyk}
spec:
  podSelector: {matchLabels: {routewright.dev/data-plane: public-tyk}}
  policyTypes: [Egress]
  egress:
    # DNS. The DNS Pods of OpenShift listen on 5353.
    - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
    - to: [{podSelector: {matchLabels: {routewright.dev/data-plane: public-tyk-redis}}}]
      ports: [{port: 6379}]
    # CHANGE ME: the namespaces of backends, key sets and the collector. Add an ipBlock for each one outside the cluster.
    - to:
        - namespaceSelector:
            matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [shop, monitoring]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: from-public-tyk, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}} # CHANGE ME: the backends
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: tyk}}
          podSelector: {matchLabels: {routewright.dev/data-plane: public-tyk}}
