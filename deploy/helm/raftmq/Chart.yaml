apiVersion: v2
name: raftmq
description: A message broker cluster for RocketMQ clients, replicated with Raft.
type: application
version: 0.1.0
appVersion: 0.1.0
# For the label with the number of a pod, and a pause before its stop without a shell.
kubeVersion: '>=1.30.0-0'
