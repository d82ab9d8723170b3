# Redirects that are the same for every request; the scheme comes from the only listener where it is not set.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: old, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: infra}]
  hostnames: [old.example.com]
  rules:
    - matches: [{path: {value: /}}]
      filters:
        - type: RequestRedirect
          requestRedirect:
            scheme: https
            hostname: shop.example.com
            statusCode: 301
            path: {type: ReplaceFullPath, replaceFullPath: /welcome}
    - matches: [{path: {value: /beta}, method: GET}]
      filters:
        - type: RequestRedirect
          requestRedirect:
            hostname: beta.example.com
            port: 8443
            path: {type: ReplaceFullPath, replaceFullPath: /}
        - type: ResponseHeaderModifier
          responseHeaderModifier: {set: [{name: cache-control, value: no-store}]}
