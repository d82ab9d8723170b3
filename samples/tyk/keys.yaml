# A policy that opens the route `shop` at 5 requests a second for each client, and one key with that policy. Routewright writes
# the key to the Secret `ada-tyk-key`. Needs `tyk.sessions.enabled` of the chart.
apiVersion: tyk.tyk.io/v1alpha1
kind: SecurityPolicy
metadata:
  name: customers
  namespace: shop
spec:
  access_rights_array:
    - kind: HTTPRoute
      name: shop
  rate: 5
  per: 1
---
apiVersion: tyk.tyk.io/v1alpha1
kind: TykSession
metadata:
  name: ada
  namespace: shop
spec:
  policies:
    - name: customers
