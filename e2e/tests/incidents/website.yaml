# A website with a key. No controller serves its Ingress.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: $NAMESPACE}
spec: {controller: example.org/ingress}
---
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata: {name: shop}
spec:
  connectTo: {adminApiEndpoint: "http://shop.$NAMESPACE.svc:3903", adminTokenSecretRef: {name: shop, key: token}}
  webApi: {rootDomain: .$NAMESPACE.test}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: shop}
spec:
  clusterRef: {name: shop}
  globalAlias: shop
  website: {enabled: true}
  websiteExposure: {ingress: {ingressClassName: $NAMESPACE}}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: deploy}
spec:
  clusterRef: {name: shop}
  bucketPermissions: [{bucketRef: {name: shop}, read: true, write: true}]
