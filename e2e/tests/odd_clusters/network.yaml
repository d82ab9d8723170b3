apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    corp.test {
      health
      ready
      kubernetes corp.test
    }
    home.test {
      template IN A {
        answer "{{ .Name }} 5 IN A 10.244.250.1"
      }
      template ANY ANY {
        rcode NOERROR
      }
    }
    # A host outside the cluster's domain.
    login.test {
      template IN A {
        answer "{{ .Name }} 5 IN A 10.96.0.99"
      }
      template ANY ANY {
        rcode NOERROR
      }
    }
    . {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: enforcer, namespace: kube-system}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: enforcer}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: enforcer, namespace: kube-system}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: enforcer, namespace: kube-system}
spec:
  selector: {matchLabels: {app: enforcer}}
  template:
    metadata: {labels: {app: enforcer}}
    spec:
      hostNetwork: true
      serviceAccountName: enforcer
      tolerations: [{operator: Exists}]
      containers:
        - name: enforcer
          image: routewright.test/policy-enforcer:built
          args: [--nfqueue-id=100]
          securityContext: {capabilities: {add: [NET_ADMIN]}}
