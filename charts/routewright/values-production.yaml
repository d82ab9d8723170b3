# Managed Gateways for the public and for several teams. "Prepare for production" in the manual lists the steps that remain.

# No new Pod of Tyk gets ready while the operator is down.
replicaCount: 2

tyk:
  sessions:
    enabled: true
  # A team's routes need a label: kubectl label namespace shop hostnames.routewright.dev/shop.example.com=true
  hostnameOwners:
    enabled: true
  managed:
    enabled: true
    # Only these namespaces may have Gateways of the class. Keep the teams out of them.
    gatewayNamespaces: [tyk]
    clientAddress:
      # Raise it by one for each proxy before the Gateway that appends to X-Forwarded-For, such as a CDN.
      trustedProxies: 0
    settings:
      # 10 MiB, which admits S3 parts of 8 MiB with their signatures. gRPC streams need a Gateway without a bound.
      maxRequestBytes: 10485760
      # Tyk holds an upload in memory, at up to ten times its size.
      resources:
        requests: {cpu: 100m, memory: 2Gi}
        limits: {memory: 2Gi}
      service:
        # Otherwise Tyk sees a node's address in place of the client's.
        externalTrafficPolicy: Local
