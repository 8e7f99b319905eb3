name: Feature request
description: Something that you need and RaftMQ does not do.
labels: [enhancement]
body:
  - type: textarea
    id: goal
    attributes:
      label: What do you want to do?
    validations:
      required: true
  - type: textarea
    id: rocketmq
    attributes:
      label: Does Apache RocketMQ do it?
      description: If so, name the version, and the command, setting or client call.
