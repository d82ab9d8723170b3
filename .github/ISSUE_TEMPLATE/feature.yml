name: Feature request
description: Routewright cannot do something that you need. ROADMAP.md lists what is planned.
labels: [enhancement]
body:
  - type: textarea
    id: task
    attributes:
      label: Your task
      description: Describe what you want to achieve, and how you work around the gap today.
    validations: {required: true}
  - type: textarea
    id: proposal
    attributes:
      label: Proposal
      description: A manifest, a value or a command as you would like to write it.
