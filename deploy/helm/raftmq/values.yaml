# docs/operate/kubernetes.md explains the layout.

image:
  # Built from deploy/Dockerfile, and pushed to where your nodes can pull it.
  repository: raftmq
  # Empty = the version of this chart.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

clusterDomain: cluster.local

# Labels for all objects and pods.
commonLabels: {}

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
  # How provisioning, backups and the mirror log in. Set this before you change the password of the first admin.
  tools:
    # A Super user. Empty = adminUser.
    user: ''
    # A Secret whose key `password` holds the user's password. Empty = `admin-password`.
    passwordSecret: ''
    # A Secret with tls.crt and tls.key, for tls.clientAuth=required.
    clientSecret: ''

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
  # The Service for remoting clients. The values are as in broker.service.
  service:
    type: ClusterIP
    sourceRanges: []
    annotations: {}

broker:
  # One StatefulSet per broker group. An upgrade joins a new broker group, and decommissions a removed one.
  groups: [broker-a, broker-b]
  # Replicas per broker group: 1, 3 or 5, between which an upgrade performs the membership change. Or 2, with witness.enabled.
  replicas: 3
  # By their names in docs/reference/settings.md, such as { retentionMs: 7d, autoCreateTopic: true }.
  settings: {}
  # No limit for the CPU: a leader that is throttled makes all its clients wait.
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 1Gi }
  storage:
    # An upgrade can raise it, if the storage class allows volume expansion.
    size: 50Gi
    # The size at installation. Set it to grow volumes with tools that render the chart without access to Kubernetes.
    initialSize: ''
    # Empty = the default of the cluster.
    className: ''
  # The S3 tier for older messages. Set localRetentionMs and archiveAfterMs in `settings`.
  archive:
    # s3://BUCKET/PREFIX. Empty = all messages stay on the volumes.
    bucket: ''
    # As in backup.s3.
    s3: { endpoint: '', region: '', pathStyle: false, credentialsSecret: '' }
  # The Service of each broker group.
  service:
    # LoadBalancer publishes the ports 8081, 10909 and 10911, and needs either access control or sourceRanges.
    type: ClusterIP
    # The CIDR ranges that can connect to a LoadBalancer. Empty = all.
    sourceRanges: []
    annotations: {}
  # For clients outside of Kubernetes: where they reach those Services, such as '{group}.mq.example.com:8081'.
  routeAddress: ''
  # The same for remoting clients. Empty = the host of routeAddress, with port 10911. `pods` = the address of each replica.
  remotingRouteAddress: ''
  # How long a terminating pod keeps serving, until no node sends it new connections.
  stopDelaySeconds: 5
  # How long it then waits, if its broker group would lose the quorum without it. The default is 30 days.
  maxStopWaitSeconds: 2592000
  # What a removed broker group may discard instead of waiting for it, such as [dead-letters, unread].
  abandon: []

  # The values from here on also work for namesrv, witness, console, jobs, backup and mirror.
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
  # These three apply to the chart's own containers.
  extraEnv: []
  extraEnvFrom: []
  extraVolumeMounts: []
  extraVolumes: []
  initContainers: []
  sidecars: []
  # Merged over the pod's spec, such as { serviceAccountName: raftmq }.
  extraPodSpec: {}

# A third voter without messages, with which two replicas fail over. It needs broker.replicas=2, and cannot be turned on or off later.
witness:
  enabled: false
  # The volume holds a few kilobytes. These values cannot change later.
  storage:
    size: 1Gi
    # Empty = the default of the cluster.
    className: ''
  # How long a terminating witness waits while only one replica has the newest messages. Then its broker group pauses until it is back.
  maxStopWaitSeconds: 600
  # The node ID is 2. If a recovery has removed the witness, give it an unused one, and keep it: 7, then 12, 17 and so on, such as { broker-a: 7 }.
  nodeIds: {}
  # By broker group: a Secret with the `witness-key` from `raftmq init witness`. By default, the chart derives it from the cluster secret.
  # Set this with `helm template`, Argo CD and other tools that cannot read your auth.existingSecret.
  keySecrets: {}
  # By broker group: a Secret with tls.crt, tls.key and ca.crt, for the name GROUP.witness.raftmq.internal. Required with tls.existingSecret.
  tlsSecrets: {}
  # true = the witnesses get the cluster secret and the certificate of the brokers, and with them all permissions. Set this while a tool
  # that renders the chart without access to Kubernetes upgrades from a version without witness keys.
  useClusterSecret: false
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 256Mi }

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

# Applied with `raftmq apply` after each install, upgrade and rollback. The entries are as in its files.
provisioning:
  topics: []
  consumerGroups: []
  users: []
  quotas: []
  # A Secret with one key per user, which holds the password.
  passwordSecret: ''
  # Such as [--prune, --yes].
  extraArgs: []

# The Jobs that change replicas and broker groups, and apply the provisioning.
jobs:
  # Lets them replace stuck broker pods and grow volumes, with a Role for only these objects. The quorum does not depend on it.
  kubernetesApi: true
  # How long each hook waits. Keep Helm's --timeout at least 60 s longer.
  timeoutSeconds: 240
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 512Mi }

backup:
  # A cron schedule, such as '17 * * * *'. Empty = no backups.
  schedule: ''
  # s3://BUCKET/PREFIX. Empty = the volume of claimName.
  to: ''
  # An existing PersistentVolumeClaim.
  claimName: ''
  # The number of generations to keep.
  keep: 7
  s3:
    endpoint: ''
    region: ''
    pathStyle: false
    # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Empty = the identity of the pod.
    credentialsSecret: ''
  # Such as [--keep-for=30d, --rate=50].
  extraArgs: []
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 512Mi }

# Fills empty volumes from a backup before the brokers start.
restore:
  # s3://BUCKET/PREFIX.
  from: ''
  # Or an existing PersistentVolumeClaim that all nodes can mount.
  claimName: ''
  # From `raftmq backup list`. Empty = the newest; set it if backups are still being taken.
  generation: ''
  # Where the archive files that were in S3 go. Empty = broker.archive.bucket; none = the volumes.
  archiveBucket: ''
  # With `from`, these credentials must also read and write the archive bucket.
  s3:
    endpoint: ''
    region: ''
    pathStyle: false
    credentialsSecret: ''

# Set `from` to make this release a standby, or `to` to make it the active cluster: brokers, as host:port;host:port.
mirror:
  from: ''
  to: ''
  # A Super user of the other cluster, and a Secret with the key `password`.
  user: admin
  passwordSecret: ''
  # A Secret whose ca.crt verifies the other cluster. Empty = plaintext.
  caSecret: ''
  name: standby
  # Empty = all.
  topics: []
  extraArgs: []
  resources:
    requests: { cpu: 50m, memory: 256Mi }
    limits: { memory: 512Mi }

# Objects for the Prometheus Operator.
monitoring:
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
    # Empty = verify with the CA of tls.existingSecret, if /metrics requires TLS.
    tlsConfig: {}
  prometheusRule:
    enabled: false
    labels: {}
    # Names of alerts to leave out.
    disabled: []
    extraRules: []
