# An S3 key that may read and write the bucket `docs`. Needs the chart value garageKeys.enabled.
# Routewright writes the Secret `author`, which a Pod can use with `envFrom`.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata:
  name: author
  namespace: storage
spec:
  clusterRef:
    name: garage
  bucketPermissions:
    - bucketRef:
        name: docs
      read: true
      write: true
  secretTemplate:
    # The names that AWS clients read from the environment.
    accessKeyIdKey: AWS_ACCESS_KEY_ID
    secretAccessKeyKey: AWS_SECRET_ACCESS_KEY
    endpointKey: AWS_ENDPOINT_URL
    regionKey: AWS_REGION
    # boto3 reads only this name. The value is s3Api.region of the GarageCluster.
    additionalData:
      AWS_DEFAULT_REGION: garage
  # For a new key every 30 days:
  # rotation: {every: 30d, overlap: 24h}
