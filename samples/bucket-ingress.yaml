# A website at http://docs.web.example.com, reached through an Ingress.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata:
  name: docs
  namespace: storage
spec:
  clusterRef:
    name: garage
  globalAlias: docs
  website:
    enabled: true
    indexDocument: index.html
    errorDocument: 404.html
  websiteExposure:
    # Without `hostnames`: <globalAlias><webApi.rootDomain>, here docs.web.example.com.
    backendRef:
      # CHANGE ME: the Service in front of Garage's web port.
      name: garage
      port: 3902
    ingress:
      # CHANGE ME: the class of your ingress controller; leave it out for the cluster's default class.
      ingressClassName: contour
      annotations:
        external-dns.alpha.kubernetes.io/ttl: "300"
        # With cert-manager, HTTPS is these two lines:
        # cert-manager.io/cluster-issuer: letsencrypt
      # tlsSecretName: docs-tls
