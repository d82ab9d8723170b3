apiVersion: v2
name: routewright
description: Publishes Garage buckets as websites and implements Gateway API on Tyk. Enable either feature or both.
type: application
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.33.0-0"
keywords: [garage, s3, website, ingress, gateway-api, httproute, tyk, operator]
# .ci/release replaces the addresses in this chart with those of the repository that makes the release.
home: https://routewright.github.io/routewright/
icon: https://routewright.github.io/routewright/icon.svg
sources:
  - https://github.com/routewright/routewright
maintainers:
  - name: The Routewright project
    url: https://github.com/routewright/routewright/issues
# Keep this block last: `.ci/release chart` appends the image, the signing key and the changes of the version.
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: networking
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/links: |
    - {name: Documentation, url: "https://routewright.github.io/routewright/"}
    - {name: Changelog, url: "https://github.com/routewright/routewright/blob/main/CHANGELOG.md"}
    - {name: support, url: "https://github.com/routewright/routewright/issues"}
  artifacthub.io/crds: |
    - {kind: GarageBucket, version: v1beta1, name: garagebuckets.garage.rajsingh.info, displayName: Garage bucket, description: A bucket in Garage and its website.}
    - {kind: GarageCluster, version: v1beta2, name: garageclusters.garage.rajsingh.info, displayName: Garage cluster, description: The connection to a Garage.}
    - {kind: GarageKey, version: v1beta1, name: garagekeys.garage.rajsingh.info, displayName: Garage key, description: An S3 access key and its Secret.}
    - {kind: GarageReferenceGrant, version: v1beta1, name: garagereferencegrants.garage.rajsingh.info, displayName: Garage reference grant, description: Lets other namespaces use a GarageCluster.}
    - {kind: OperatorContext, version: v1alpha1, name: operatorcontexts.tyk.tyk.io, displayName: Tyk connection, description: The address and credential of a Tyk.}
    - {kind: TykOasApiDefinition, version: v1alpha1, name: tykoasapidefinitions.tyk.tyk.io, displayName: Tyk API definition, description: Tyk settings that are attached to an HTTPRoute.}
    - {kind: SecurityPolicy, version: v1alpha1, name: securitypolicies.tyk.tyk.io, displayName: Tyk policy, description: The routes and limits of keys and tokens.}
    - {kind: TykSession, version: v1alpha1, name: tyksessions.tyk.tyk.io, displayName: Tyk API key, description: An API key whose value is in a Secret.}
    - {kind: AuthenticationFilter, version: v1alpha1, name: authenticationfilters.routewright.dev, displayName: Authentication filter, description: The JWT or API key that a rule of a route demands.}
    - {kind: LimitFilter, version: v1alpha1, name: limitfilters.routewright.dev, displayName: Limit filter, description: The networks and the rate that a rule of a route admits.}
