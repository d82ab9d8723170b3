# One Garage with the names and ports by which a user reaches a release of Garage's chart. It has no admin token.
apiVersion: v1
kind: Service
metadata: {name: garage, namespace: garage}
spec: {selector: {app: garage}, ports: [{name: s3-api, port: 3900}, {name: s3-web, port: 3902}]}
---
apiVersion: v1
kind: Service
metadata: {name: garage-headless, namespace: garage}
spec: {clusterIP: None, selector: {app: garage}, ports: [{name: s3-api, port: 3900}, {name: s3-web, port: 3902}]}
---
apiVersion: v1
kind: Secret
metadata: {name: settings, namespace: garage}
stringData: {garage.toml: SETTINGS}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: garage, namespace: garage}
spec:
  selector: {matchLabels: {app: garage}}
  template:
    metadata: {labels: {app: garage}}
    spec:
      containers:
        - name: garage
          image: IMAGE
          args: [server]
          env: [{name: GARAGE_CONFIG_FILE, value: /settings/garage.toml}]
          volumeMounts: [{name: settings, mountPath: /settings}]
      volumes: [{name: settings, secret: {secretName: settings}}]
