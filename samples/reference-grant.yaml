# Consent of the owner of namespace `storage`: buckets of namespace `team-a`, and of every namespace labelled
# tenant=gold, may use the GarageCluster `garage`. The grant does not cover traffic: an HTTPRoute of another namespace also
# needs a Gateway API ReferenceGrant, see docs/src/how-to/tenants.md.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageReferenceGrant
metadata:
  name: tenants
  namespace: storage
spec:
  from:
    - kind: GarageBucket
      namespace: team-a
    - kind: GarageBucket
      namespaceSelector:
        matchLabels:
          tenant: gold
  to:
    - kind: GarageCluster
      name: garage
