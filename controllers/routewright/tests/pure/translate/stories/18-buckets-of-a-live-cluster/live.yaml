# What a cluster holds: a bucket whose route stands already and keeps its age, and one whose name a foreign object has taken.
apiVersion: v1
kind: List
items:
  - apiVersion: garage.rajsingh.info/v1beta2
    kind: GarageCluster
    metadata: {name: garage, namespace: storage, generation: 1}
    spec: {storage: {}, webApi: {rootDomain: .web.example.com}}
    status: {phase: Running}
  - apiVersion: v1
    kind: Service
    metadata: {name: garage, namespace: storage}
    spec: {clusterIP: 10.96.0.20, ports: [{name: web, port: 3902}]}
  - apiVersion: garage.rajsingh.info/v1beta1
    kind: GarageBucket
    metadata: {name: blog, namespace: storage, uid: 11111111-1111-1111-1111-111111111111, generation: 5}
    spec:
      clusterRef: {name: garage}
      website: {enabled: true}
      websiteExposure: {gateway: {parentRefs: [{name: public, namespace: infra}]}}
    status: {bucketId: 8d7c8f1f0c1f0f1e, globalAlias: blog, phase: Ready}
  - apiVersion: gateway.networking.k8s.io/v1
    kind: HTTPRoute
    metadata:
      name: blog-website
      namespace: storage
      uid: 22222222-2222-2222-2222-222222222222
      generation: 2
      creationTimestamp: "2026-01-01T00:00:00Z"
      ownerReferences:
        - {apiVersion: garage.rajsingh.info/v1beta1, kind: GarageBucket, name: blog, uid: 11111111-1111-1111-1111-111111111111, controller: true}
    spec: {parentRefs: [{name: elsewhere}], hostnames: [stale.example.com]}
  - apiVersion: garage.rajsingh.info/v1beta1
    kind: GarageBucket
    metadata: {name: docs, namespace: storage, uid: 33333333-3333-3333-3333-333333333333, generation: 1}
    spec:
      clusterRef: {name: garage}
      website: {enabled: true}
      websiteExposure: {gateway: {parentRefs: [{name: public, namespace: infra}]}}
    status: {bucketId: 1f0c1f0f1e8d7c8f, globalAlias: docs, phase: Ready}
  - apiVersion: gateway.networking.k8s.io/v1
    kind: HTTPRoute
    metadata: {name: docs-website, namespace: storage}
    spec:
      parentRefs: [{name: public, namespace: infra}]
      hostnames: [docs.example.org]
      rules: [{backendRefs: [{name: garage, port: 3902}]}]
