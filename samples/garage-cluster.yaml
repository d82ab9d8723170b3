# Connects to a Garage that already runs. Routewright manages its buckets through the Admin API.
# For Garage's Helm chart, follow docs/src/how-to/garage-chart.md instead.
# Get a token from `garage admin-token create`, and create the Secret by hand, to keep the token out of files:
#   kubectl -n storage create secret generic garage-admin --from-literal=admin-token=…
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: garage
  namespace: storage
spec:
  connectTo:
    # CHANGE ME: the base URL of Garage's Admin API as Pods of this cluster reach it.
    adminApiEndpoint: http://garage.storage.svc:3903
    adminTokenSecretRef:
      name: garage-admin
      key: admin-token
  webApi:
    # CHANGE ME: root_domain of [s3_web] in Garage's configuration. A connect-only cluster has no default.
    rootDomain: .web.example.com
