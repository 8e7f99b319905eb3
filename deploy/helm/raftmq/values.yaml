# docs/operate/kubernetes.md explains the layout.

image:
  # Built from deploy/Dockerfile, and pushed to where your nodes can pull it.
  repository: raftmq
  # Empty = the version of this chart.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

clusterDomain: cluster.local

auth:
  # A Secret with the keys `cluster-secret` and `admin-password`. Empty = the chart generates RELEASE-auth, and keeps it on upgrades.
  # Set this with `helm template`, Argo CD and other tools that render the chart without access to Kubernetes.
  existingSecret: ''
  # The first admin. Brokers create this user once, with `admin-password`.
  adminUser: admin
  # true = clients without credentials can read, send and delete everything.
  allowAnonymous: false
  # `enforce`, `audit` or 'off'. Empty = `enforce`, or 'off' with allowAnonymous.
  accessControl: ''

# A Secret whose key `secret` holds the cluster secret. It overrides `cluster-secret` above.
clusterSecret: ''

# docs/operate/tls.md explains the modes, and the order in which to change them.
tls:
  # `disabled`, `permissive` or `enforcing`. `enforcing` implies `mutual`.
  mode: permissive
  # A Secret with tls.crt and tls.key, and for `mutual` also ca.crt. Empty = self-signed certificates, which clients cannot verify.
  existingSecret: ''
  # Brokers connect to each other and to NameServers with mutual TLS.
  mutual: false
  # Names that only that certificate has. Empty = RELEASE.NAMESPACE.svc.CLUSTER_DOMAIN.
  clusterNames: []
  # Client certificates: `none`, `optional` or `required`.
  clientAuth: none
  # A Secret whose ca.crt verifies client certificates. Empty = existingSecret.
  clientCaSecret: ''
  # The mode of /metrics: `same`, or one of the modes. Probes work in every mode.
  metricsMode: same

# Restricts connections to the pods. It has an effect only if your network plugin enforces NetworkPolicies.
networkPolicy:
  enabled: true
  # Who can reach the client ports, as NetworkPolicy peers. The pods of this release always can.
  clients:
    - podSelector: {}
    - namespaceSelector: { matchLabels: { raftmq-client: 'true' } }
  # Who can reach the metrics port.
  monitoring:
    - podSelector: {}
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }

# Pods of one StatefulSet on different nodes: `required`, or `preferred` to try it out with fewer nodes than replicas.
spread: required

# The pause between two pods of a rolling update: at least as long as DNS may cache the old address of a pod.
minReadySeconds: 30

namesrv:
  replicas: 3
  # By their names in docs/reference/settings.md.
  settings: {}
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 256Mi }
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''

broker:
  # One StatefulSet per broker group. You can add a group at any time.
  groups: [broker-a, broker-b]
  # Replicas per broker group: 1, 3 or 5.
  replicas: 3
  # By their names in docs/reference/settings.md, such as { retentionMs: 7d, autoCreateTopic: true }.
  settings: {}
  # No limit for the CPU: a leader that is throttled makes all its clients wait.
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 1Gi }
  storage:
    size: 50Gi
    # Empty = the default of the cluster.
    className: ''
  # The former name of tls.existingSecret.
  tlsSecret: ''
  # The Service of each broker group.
  service:
    # LoadBalancer publishes port 8081 only, and needs either access control or sourceRanges.
    type: ClusterIP
    # The CIDR ranges that can connect to a LoadBalancer. Empty = all.
    sourceRanges: []
    annotations: {}
  # For clients outside of Kubernetes: where they reach those Services, such as '{group}.mq.example.com:8081'.
  routeAddress: ''
  # How long a terminating pod keeps serving, until no node sends it new connections.
  stopDelaySeconds: 5
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''

# The web console. It has no credentials: you log in as a user of the cluster.
console:
  enabled: true
  # Refuses every change by every user.
  readOnly: false
  # For an Ingress: its host names, the CIDR ranges of its controller's pods, and its path, such as /mq.
  allowedHosts: []
  trustedProxies: []
  pathPrefix: ''
  # A Secret with tls.crt and tls.key, for tls.clientAuth=required.
  clientSecret: ''
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 512Mi }
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
