name: Bug report
description: Routewright does not do what its documentation says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Do not paste tokens, credentials or Secrets. Report a vulnerability privately, as SECURITY.md describes.
  - type: dropdown
    id: feature
    attributes:
      label: Feature
      options: [Garage buckets and websites, Gateway API on Tyk, Chart and installation, Command line, reconcile-kit, Documentation]
    validations: {required: true}
  - type: textarea
    id: behaviour
    attributes:
      label: Expected and actual behaviour
    validations: {required: true}
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: The chart values and the smallest manifests that show the problem.
    validations: {required: true}
  - type: textarea
    id: diagnosis
    attributes:
      label: Diagnosis
      description: The output of `kubectl routewright why KIND/NAME`, or the object's conditions, and the operator's log.
      render: text
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: Routewright, Kubernetes, Gateway API, and Garage or Tyk.
    validations: {required: true}
