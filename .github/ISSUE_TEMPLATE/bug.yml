name: Bug report
description: Something does not work as documented. For a vulnerability, follow SECURITY.md instead.
labels: [bug]
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: For a simulator failure, the commit and the command line that it printed are enough.
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: The output of `raftmq --version` and `node --version`, and the name and version of your client.
    validations:
      required: true
  - type: textarea
    id: diagnostics
    attributes:
      label: Diagnostics
      description: The output of `raftmq doctor`, and the broker log around the event. Remove secrets first.
      render: text
