# A bucket that gives a key its permissions, and a name of its own for the bucket. Needs the chart value garageKeys.enabled.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata:
  name: uploader
  namespace: storage
spec:
  clusterRef:
    name: garage
  # For a backup tool that reads every bucket of this Garage:
  # allBuckets: {read: true}
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata:
  name: uploads
  namespace: storage
spec:
  clusterRef:
    name: garage
  keyPermissions:
    - keyRef:
        name: uploader
      read: true
      write: true
  localAliases:
    # With this key, s3://data is the bucket `uploads`.
    - keyRef: uploader
      alias: data
