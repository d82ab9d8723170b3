# A bucket that takes uploads from a web application and cleans up after them. Needs Garage 2.3 or newer.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata:
  name: uploads
  namespace: storage
spec:
  clusterRef:
    name: garage
  lifecycle:
    rules:
    # Garage deletes the objects below tmp/ a week after they were written.
    - id: temporary-files
      filter:
        prefix: tmp/
      expirationDays: 7
    - id: unfinished-uploads
      abortIncompleteMultipartUploadDays: 1
  cors:
    rules:
    # CHANGE ME: the origin of your application.
    - allowedOrigins: ["https://app.example.com"]
      allowedMethods: [GET, PUT]
      allowedHeaders: [content-type]
      exposeHeaders: [ETag]
