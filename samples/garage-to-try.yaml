# A single-Pod Garage for trying Routewright. All data is lost when the Pod is deleted.
# It reads both secrets from the Secret `garage-admin`, which the quick start makes:
#   kubectl -n storage create secret generic garage-admin --from-literal=admin-token=… --from-literal=rpc-secret=…
apiVersion: v1
kind: ConfigMap
metadata:
  name: garage
  namespace: storage
data:
  garage.toml: |
    metadata_dir = "/data/meta"
    data_dir = "/data/data"
    db_engine = "sqlite"
    replication_factor = 1
    rpc_bind_addr = "0.0.0.0:3901"
    rpc_public_addr = "127.0.0.1:3901"
    # [::] serves IPv4 too. If the kernel was booted with ipv6.disable=1, write 0.0.0.0 instead.
    [s3_api]
    s3_region = "garage"
    api_bind_addr = "[::]:3900"
    [s3_web]
    bind_addr = "[::]:3902"
    root_domain = ".web.example.com"
    [admin]
    api_bind_addr = "[::]:3903"
---
apiVersion: v1
kind: Service
metadata:
  name: garage
  namespace: storage
spec:
  selector:
    app.kubernetes.io/name: garage
  ports:
    - name: s3
      port: 3900
    - name: web
      port: 3902
    - name: admin
      port: 3903
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: garage
  namespace: storage
  labels:
    app.kubernetes.io/name: garage
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: garage
  template:
    metadata:
      labels:
        app.kubernetes.io/name: garage
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 2
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: garage
          image: dxflrs/garage:v2.5.0
          command: [/garage, server, --single-node]
          env:
            - name: GARAGE_CONFIG_FILE
              value: /etc/garage/garage.toml
            - name: GARAGE_ADMIN_TOKEN
              valueFrom:
                secretKeyRef:
                  name: garage-admin
                  key: admin-token
            - name: GARAGE_RPC_SECRET
              valueFrom:
                secretKeyRef:
                  name: garage-admin
                  key: rpc-secret
          readinessProbe:
            httpGet:
              path: /health
              port: 3903
            periodSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: config
              mountPath: /etc/garage
            - name: data
              mountPath: /data
      volumes:
        - name: config
          configMap:
            name: garage
        - name: data
          emptyDir: {}
