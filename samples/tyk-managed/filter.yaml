# Demands an API key in the header Authorization, for each rule that names this filter.
apiVersion: routewright.dev/v1alpha1
kind: AuthenticationFilter
metadata:
  name: keys
  namespace: shop
spec:
  apiKey:
    ownerHeader: X-Client
