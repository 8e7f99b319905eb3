# docs/kubernetes.md explains the layout.

image:
  # Built from deploy/Dockerfile, and pushed to where your nodes can pull it.
  repository: raftmq
  # Empty = the version of this chart.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

clusterDomain: cluster.local

# A Secret whose key `secret` brokers prove themselves with: docs/kubernetes.md. Empty = whoever says that he is a broker is believed.
clusterSecret: ''

# Pods of one StatefulSet on different nodes: `required`, or `preferred` to try it out with fewer nodes than replicas.
spread: required

# Pause between two pods of an update: as long as the cluster's DNS may tell the former address of a pod.
minReadySeconds: 30

namesrv:
  replicas: 3
  # By their names in docs/configuration.md.
  settings: {}
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 256Mi }
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''

broker:
  # A StatefulSet each. Another one may be added at any time.
  groups: [broker-a, broker-b]
  # Of each group: 1, 3 or 5.
  replicas: 3
  # By their names in docs/configuration.md, such as { retentionMs: 7d, autoCreateTopic: true }.
  settings: {}
  # No limit for the CPU: a leader that is throttled makes all its clients wait.
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 1Gi }
  storage:
    size: 50Gi
    # Empty = the default of the cluster.
    className: ''
  # A Secret of type kubernetes.io/tls. Empty = brokers make certificates that nobody can verify.
  tlsSecret: ''
  # The Service of each broker group.
  service:
    type: ClusterIP
    annotations: {}
  # For clients outside of Kubernetes: where they reach those Services, such as '{group}.mq.example.com:8081'.
  routeAddress: ''
  # A pod that is to stop serves so long yet, until no node sends new connections to it.
  stopDelaySeconds: 5
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
