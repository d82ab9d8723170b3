# Proposes updates of crates, actions and base images. The Go modules in e2e/tools pin the versions that the tests are documented
# to run with (docs/src/how-to/install.md), so a maintainer updates them by hand.
version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule: {interval: weekly}
    groups:
      kubernetes:
        patterns: ["kube", "kube-*", k8s-openapi, gateway-api]
      opentelemetry:
        patterns: ["*opentelemetry*", "tonic*"]
      compatible:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: docker
    directory: /
    schedule: {interval: weekly}
