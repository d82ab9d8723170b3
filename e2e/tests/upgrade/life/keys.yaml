# For a version with GarageKeys. The recorder creates the key of the Secret `handed-over` in Garage.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: author, namespace: storage}
spec:
  clusterRef: {name: garage}
  bucketPermissions: [{bucketRef: {name: docs}, read: true, write: true}]
  # The overlap of the recorded rotation must outlast the record.
  rotation: {overlap: 36500d}
  secretTemplate: {includeBucketName: true, includeCredentialsFile: true}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: backup, namespace: storage}
spec:
  clusterRef: {name: garage}
  allBuckets: {read: true}
  permissions: {createBucket: true}
  expiresAt: "2200-01-01T00:00:00Z"
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: imported, namespace: storage}
spec:
  clusterRef: {name: garage}
  importKey: {secretRef: {name: handed-over}}
  bucketPermissions: [{bucketRef: {name: blog}, read: true}]
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: fonts, namespace: storage}
spec:
  clusterRef: {name: garage}
  cors:
    rules: [{allowedOrigins: ["https://example.com"], allowedMethods: [GET]}]
  keyPermissions: [{keyRef: {name: author}, write: true}]
  localAliases: [{keyRef: author, alias: data}]
