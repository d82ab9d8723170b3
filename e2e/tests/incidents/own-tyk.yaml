# A Tyk and a Redis that the user runs.
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis}
spec:
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec: {containers: [{name: redis, image: $REDIS_IMAGE, args: [--save, "", --protected-mode, "no"]}]}
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {selector: {app: redis}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Secret
metadata: {name: tyk}
stringData:
  TYK_AUTH: the-secret-of-this-gateway
  tyk.conf: |
    {"listen_port": 8080, "secret": "the-secret-of-this-gateway", "template_path": "/opt/tyk-gateway/templates",
     "app_path": "/apps", "pid_file_location": "/apps/pid", "enable_custom_domains": true, "hash_keys": true,
     "policies": {"policy_source": "file", "policy_path": "/policies"}, "local_session_cache": {"disable_cached_session_state": true},
     "storage": {"type": "redis", "host": "redis", "port": 6379}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: tyk}
spec:
  selector: {matchLabels: {app: tyk}}
  template:
    metadata: {labels: {app: tyk}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: tyk
        image: $TYK_IMAGE
        args: [--conf=/config/tyk.conf]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
        volumeMounts: [{name: config, mountPath: /config}, {name: apps, mountPath: /apps}, {name: policies, mountPath: /policies}]
      volumes: [{name: config, secret: {secretName: tyk}}, {name: apps, emptyDir: {}}, {name: policies, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: shop-tyk}
spec: {selector: {app: tyk}, ports: [{port: 80, targetPort: 8080}]}
