# For a version with `private` and `emptyOnDelete`: a site behind a login, which goes with its pages.
apiVersion: v1
kind: Service
metadata: {name: login, namespace: storage}
spec: {clusterIP: 10.96.0.59, ports: [{port: 4180}]}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: wiki, namespace: storage}
spec:
  clusterRef: {name: garage}
  emptyOnDelete: true
  website: {enabled: true}
  websiteExposure:
    private: true
    backendRef: {name: login, port: 4180}
    ingress: {ingressClassName: contour}
