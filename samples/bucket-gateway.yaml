# A website at http://www.example.org, reached through another team's Gateway.
# Garage knows the bucket as blog.web.example.com, so the route rewrites the Host header.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata:
  name: blog
  namespace: storage
spec:
  clusterRef:
    name: garage
  website:
    enabled: true
  deletionPolicy: Retain
  websiteExposure:
    hostnames:
      - www.example.org
      - blog.web.example.com
    backendRef:
      # CHANGE ME: the Service in front of Garage's web port.
      name: garage
      port: 3902
    gateway:
      parentRefs:
        # CHANGE ME: your Gateway; its listener must admit routes of this namespace.
        - name: contour
          namespace: projectcontour
          sectionName: http
      annotations:
        external-dns.alpha.kubernetes.io/ttl: "300"
