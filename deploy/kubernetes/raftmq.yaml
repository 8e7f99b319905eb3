# The chart with its defaults, for the namespace raftmq. Create the Secret raftmq-auth first: docs/operate/kubernetes.md. Made by
#   REWRITE=1 npm test -- compat chart
---
# Source: raftmq/templates/console.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-console
  namespace: raftmq
  labels:
    app.kubernetes.io/component: console
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: console
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: console
      raftmq-part: "console"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8080 }]
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              raftmq-client: "true"
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: raftmq/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-namesrv
  namespace: raftmq
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: namesrv
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: namesrv
      raftmq-part: "namesrv"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 9876 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: raftmq
              app.kubernetes.io/name: raftmq
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              raftmq-client: "true"
    - ports: [{ port: 5557 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: raftmq
              app.kubernetes.io/name: raftmq
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: raftmq/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-broker-a
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-a
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: broker
      raftmq-part: "broker-a"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8081 }, { port: 10909 }, { port: 10911 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: raftmq
              app.kubernetes.io/name: raftmq
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              raftmq-client: "true"
    - ports: [{ port: 5557 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: raftmq
              app.kubernetes.io/name: raftmq
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
    - ports: [{ port: 10912 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: raftmq
              app.kubernetes.io/instance: "raftmq"
              app.kubernetes.io/component: broker
              raftmq-part: "broker-a"
---
# Source: raftmq/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-broker-b
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-b
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: broker
      raftmq-part: "broker-b"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 8081 }, { port: 10909 }, { port: 10911 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: raftmq
              app.kubernetes.io/name: raftmq
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              raftmq-client: "true"
    - ports: [{ port: 5557 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: raftmq
              app.kubernetes.io/name: raftmq
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
    - ports: [{ port: 10912 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: raftmq
              app.kubernetes.io/instance: "raftmq"
              app.kubernetes.io/component: broker
              raftmq-part: "broker-b"
---
# Source: raftmq/templates/brokers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq-broker-a
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-a
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: broker
      raftmq-part: "broker-a"
---
# Source: raftmq/templates/brokers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq-broker-b
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-b
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: broker
      raftmq-part: "broker-b"
---
# Source: raftmq/templates/namesrv.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq-namesrv
  namespace: raftmq
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: namesrv
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: namesrv
      raftmq-part: "namesrv"
---
# Source: raftmq/templates/jobs.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: raftmq-jobs
  namespace: raftmq
  labels:
    app.kubernetes.io/component: jobs
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: jobs
---
# Source: raftmq/templates/brokers.yaml
# These variables are not in the pod template, so that a change of replicas restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftmq-broker-a
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-a
data:
  RAFTMQ_PEERS: "0@raftmq-broker-a-0.raftmq-broker-a-pods.raftmq.svc.cluster.local:10912@raftmq-broker-a-0.raftmq-broker-a-pods.raftmq.svc.cluster.local:8081;1@raftmq-broker-a-1.raftmq-broker-a-pods.raftmq.svc.cluster.local:10912@raftmq-broker-a-1.raftmq-broker-a-pods.raftmq.svc.cluster.local:8081;2@raftmq-broker-a-2.raftmq-broker-a-pods.raftmq.svc.cluster.local:10912@raftmq-broker-a-2.raftmq-broker-a-pods.raftmq.svc.cluster.local:8081"
---
# Source: raftmq/templates/brokers.yaml
# These variables are not in the pod template, so that a change of replicas restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftmq-broker-b
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-b
data:
  RAFTMQ_PEERS: "0@raftmq-broker-b-0.raftmq-broker-b-pods.raftmq.svc.cluster.local:10912@raftmq-broker-b-0.raftmq-broker-b-pods.raftmq.svc.cluster.local:8081;1@raftmq-broker-b-1.raftmq-broker-b-pods.raftmq.svc.cluster.local:10912@raftmq-broker-b-1.raftmq-broker-b-pods.raftmq.svc.cluster.local:8081;2@raftmq-broker-b-2.raftmq-broker-b-pods.raftmq.svc.cluster.local:10912@raftmq-broker-b-2.raftmq-broker-b-pods.raftmq.svc.cluster.local:8081"
---
# Source: raftmq/templates/jobs.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: raftmq-jobs
  namespace: raftmq
  labels:
    app.kubernetes.io/component: jobs
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: jobs
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: ["raftmq-broker-a","raftmq-broker-b"] }
  - { apiGroups: [''], resources: [pods], verbs: [get, delete], resourceNames: ["raftmq-broker-a-0","raftmq-broker-a-1","raftmq-broker-a-2","raftmq-broker-b-0","raftmq-broker-b-1","raftmq-broker-b-2"] }
---
# Source: raftmq/templates/jobs.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: raftmq-jobs
  namespace: raftmq
  labels:
    app.kubernetes.io/component: jobs
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: jobs
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: raftmq-jobs }
subjects:
  - { kind: ServiceAccount, name: raftmq-jobs, namespace: raftmq }
---
# Source: raftmq/templates/brokers.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-a-pods
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-metrics: "true"
    raftmq-part: broker-a
spec:
  clusterIP: None
  # Pods have to find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
  ports:
    - { name: metrics, port: 5557 }
---
# Source: raftmq/templates/brokers.yaml
# The address of this broker group in routes. It stays the same when pods are replaced.
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-a
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-a
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
  ports:
    - { name: grpc, port: 8081 }
    - { name: remoting-vip, port: 10909 }
    - { name: remoting, port: 10911 }
---
# Source: raftmq/templates/brokers.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-b-pods
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-metrics: "true"
    raftmq-part: broker-b
spec:
  clusterIP: None
  # Pods have to find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
  ports:
    - { name: metrics, port: 5557 }
---
# Source: raftmq/templates/brokers.yaml
# The address of this broker group in routes. It stays the same when pods are replaced.
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-b
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-b
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
  ports:
    - { name: grpc, port: 8081 }
    - { name: remoting-vip, port: 10909 }
    - { name: remoting, port: 10911 }
---
# Source: raftmq/templates/console.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-console
  namespace: raftmq
  labels:
    app.kubernetes.io/component: console
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: console
spec:
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: console
    raftmq-part: "console"
  ports:
    - { name: http, port: 8080 }
---
# Source: raftmq/templates/endpoints.yaml
# The endpoint for gRPC clients. Any broker behind it serves the routes.
apiVersion: v1
kind: Service
metadata:
  name: raftmq
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
spec:
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
  ports:
    - { name: grpc, port: 8081 }
---
# Source: raftmq/templates/endpoints.yaml
# The Jobs of the chart find all broker pods here, including those that the values no longer list.
apiVersion: v1
kind: Service
metadata:
  name: raftmq-brokers
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
  ports:
    - { name: metrics, port: 5557 }
---
# Source: raftmq/templates/namesrv.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-namesrv-pods
  namespace: raftmq
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-metrics: "true"
    raftmq-part: namesrv
spec:
  clusterIP: None
  # Pods have to find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: namesrv
    raftmq-part: "namesrv"
  ports:
    - { name: metrics, port: 5557 }
---
# Source: raftmq/templates/namesrv.yaml
# The address of the NameServers for remoting clients.
apiVersion: v1
kind: Service
metadata:
  name: raftmq-namesrv
  namespace: raftmq
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: namesrv
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: namesrv
    raftmq-part: "namesrv"
  ports:
    - { name: namesrv, port: 9876 }
---
# Source: raftmq/templates/console.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: raftmq-console
  namespace: raftmq
  labels:
    app.kubernetes.io/component: console
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: console
spec:
  # Sessions are in the memory of one process.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: console
      raftmq-part: "console"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: console
        app.kubernetes.io/instance: raftmq
        app.kubernetes.io/name: raftmq
        raftmq-part: console
      annotations:
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - console
        - --host=0.0.0.0
        - --namesrv=raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876
        - --allowed-host=raftmq-console
        - --allowed-host=raftmq-console.raftmq
        - --allowed-host=raftmq-console.raftmq.svc
        - --allowed-host=raftmq-console.raftmq.svc.cluster.local
        image: raftmq:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: 8080
          periodSeconds: 10
          timeoutSeconds: 5
        name: console
        ports:
        - containerPort: 8080
          name: http
        readinessProbe:
          httpGet:
            path: /healthz
            port: 8080
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
      dnsConfig:
        options:
        - name: ndots
          value: "2"
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
---
# Source: raftmq/templates/brokers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq-broker-a
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-a
spec:
  serviceName: raftmq-broker-a-pods
  replicas: 3
  # No replica of a broker group is ready alone. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: broker
      raftmq-part: "broker-a"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: raftmq
        app.kubernetes.io/name: raftmq
        raftmq-part: broker-a
        raftmq-spread: required
      annotations:
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: broker
                  app.kubernetes.io/instance: raftmq
                  app.kubernetes.io/name: raftmq
                  raftmq-part: broker-a
              topologyKey: kubernetes.io/hostname
            weight: 100
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: broker
                app.kubernetes.io/instance: raftmq
                app.kubernetes.io/name: raftmq
                raftmq-part: broker-a
                raftmq-spread: required
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - broker
        - --metrics-port=5557
        - --cluster-secret-file=/run/raftmq/cluster/secret
        - --access-control=enforce
        - --tls-mode=permissive
        env:
        - name: RAFTMQ_BROKER_GROUP
          value: broker-a
        - name: RAFTMQ_NODE_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        - name: RAFTMQ_MACHINE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: RAFTMQ_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: RAFTMQ_AUTO_MEMBERSHIP
          value: "true"
        - name: RAFTMQ_MAX_STOP_WAIT_MS
          value: 2592000s
        - name: NAMESRV_ADDR
          value: raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876
        - name: RAFTMQ_ROUTE_ADDRESS
          value: raftmq-{group}.raftmq.svc.cluster.local:8081;remoting://raftmq-{group}.raftmq.svc.cluster.local:10911
        - name: RAFTMQ_DATA_DIR
          value: /var/lib/raftmq/data
        - name: RAFTMQ_ADMIN_USER
          value: admin
        - name: RAFTMQ_ADMIN_PASSWORD_FILE
          value: /run/raftmq/admin/password
        - name: RAFTMQ_CLUSTER_SECRET_FILE
          value: /run/raftmq/cluster/secret
        envFrom:
        - configMapRef:
            name: raftmq-broker-a
        image: raftmq:0.1.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: 5557
          periodSeconds: 10
          terminationGracePeriodSeconds: 30
          timeoutSeconds: 5
        name: broker
        ports:
        - containerPort: 8081
          name: grpc
        - containerPort: 10909
          name: remoting-vip
        - containerPort: 10911
          name: remoting
        - containerPort: 10912
          name: raft
        - containerPort: 5557
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz?exclude=disk-full
            port: 5557
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 500m
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 1800
          httpGet:
            path: /livez
            port: 5557
          periodSeconds: 1
          terminationGracePeriodSeconds: 30
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/raftmq
          name: data
        - mountPath: /run/raftmq/cluster
          name: cluster
          readOnly: true
        - mountPath: /run/raftmq/admin
          name: admin
          readOnly: true
      dnsConfig:
        options:
        - name: ndots
          value: "2"
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 2592065
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: raftmq
            app.kubernetes.io/name: raftmq
            raftmq-part: broker-a
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 288
          items:
          - key: cluster-secret
            path: secret
          secretName: raftmq-auth
      - name: admin
        secret:
          items:
          - key: admin-password
            path: password
          secretName: raftmq-auth
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "50Gi" }
---
# Source: raftmq/templates/brokers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq-broker-b
  namespace: raftmq
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: broker-b
spec:
  serviceName: raftmq-broker-b-pods
  replicas: 3
  # No replica of a broker group is ready alone. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: broker
      raftmq-part: "broker-b"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: raftmq
        app.kubernetes.io/name: raftmq
        raftmq-part: broker-b
        raftmq-spread: required
      annotations:
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: broker
                  app.kubernetes.io/instance: raftmq
                  app.kubernetes.io/name: raftmq
                  raftmq-part: broker-b
              topologyKey: kubernetes.io/hostname
            weight: 100
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: broker
                app.kubernetes.io/instance: raftmq
                app.kubernetes.io/name: raftmq
                raftmq-part: broker-b
                raftmq-spread: required
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - broker
        - --metrics-port=5557
        - --cluster-secret-file=/run/raftmq/cluster/secret
        - --access-control=enforce
        - --tls-mode=permissive
        env:
        - name: RAFTMQ_BROKER_GROUP
          value: broker-b
        - name: RAFTMQ_NODE_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        - name: RAFTMQ_MACHINE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: RAFTMQ_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: RAFTMQ_AUTO_MEMBERSHIP
          value: "true"
        - name: RAFTMQ_MAX_STOP_WAIT_MS
          value: 2592000s
        - name: NAMESRV_ADDR
          value: raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876
        - name: RAFTMQ_ROUTE_ADDRESS
          value: raftmq-{group}.raftmq.svc.cluster.local:8081;remoting://raftmq-{group}.raftmq.svc.cluster.local:10911
        - name: RAFTMQ_DATA_DIR
          value: /var/lib/raftmq/data
        - name: RAFTMQ_ADMIN_USER
          value: admin
        - name: RAFTMQ_ADMIN_PASSWORD_FILE
          value: /run/raftmq/admin/password
        - name: RAFTMQ_CLUSTER_SECRET_FILE
          value: /run/raftmq/cluster/secret
        envFrom:
        - configMapRef:
            name: raftmq-broker-b
        image: raftmq:0.1.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: 5557
          periodSeconds: 10
          terminationGracePeriodSeconds: 30
          timeoutSeconds: 5
        name: broker
        ports:
        - containerPort: 8081
          name: grpc
        - containerPort: 10909
          name: remoting-vip
        - containerPort: 10911
          name: remoting
        - containerPort: 10912
          name: raft
        - containerPort: 5557
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz?exclude=disk-full
            port: 5557
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 500m
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 1800
          httpGet:
            path: /livez
            port: 5557
          periodSeconds: 1
          terminationGracePeriodSeconds: 30
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/raftmq
          name: data
        - mountPath: /run/raftmq/cluster
          name: cluster
          readOnly: true
        - mountPath: /run/raftmq/admin
          name: admin
          readOnly: true
      dnsConfig:
        options:
        - name: ndots
          value: "2"
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 2592065
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: raftmq
            app.kubernetes.io/name: raftmq
            raftmq-part: broker-b
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 288
          items:
          - key: cluster-secret
            path: secret
          secretName: raftmq-auth
      - name: admin
        secret:
          items:
          - key: admin-password
            path: password
          secretName: raftmq-auth
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "50Gi" }
---
# Source: raftmq/templates/namesrv.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq-namesrv
  namespace: raftmq
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: namesrv
spec:
  serviceName: raftmq-namesrv-pods
  replicas: 3
  # No replica of a broker group is ready alone. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: namesrv
      raftmq-part: "namesrv"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: namesrv
        app.kubernetes.io/instance: raftmq
        app.kubernetes.io/name: raftmq
        raftmq-part: namesrv
        raftmq-spread: required
      annotations:
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: namesrv
                  app.kubernetes.io/instance: raftmq
                  app.kubernetes.io/name: raftmq
                  raftmq-part: namesrv
              topologyKey: kubernetes.io/hostname
            weight: 100
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: namesrv
                app.kubernetes.io/instance: raftmq
                app.kubernetes.io/name: raftmq
                raftmq-part: namesrv
                raftmq-spread: required
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - namesrv
        - --metrics-port=5557
        - --cluster-secret-file=/run/raftmq/cluster/secret
        - --tls-mode=permissive
        image: raftmq:0.1.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: 5557
          periodSeconds: 10
          terminationGracePeriodSeconds: 30
          timeoutSeconds: 5
        name: namesrv
        ports:
        - containerPort: 9876
          name: grpc
        - containerPort: 5557
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz?exclude=disk-full
            port: 5557
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 1800
          httpGet:
            path: /livez
            port: 5557
          periodSeconds: 1
          terminationGracePeriodSeconds: 30
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /run/raftmq/cluster
          name: cluster
          readOnly: true
      dnsConfig:
        options:
        - name: ndots
          value: "2"
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: namesrv
            app.kubernetes.io/instance: raftmq
            app.kubernetes.io/name: raftmq
            raftmq-part: namesrv
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster
        secret:
          defaultMode: 288
          items:
          - key: cluster-secret
            path: secret
          secretName: raftmq-auth
---
# Source: raftmq/templates/jobs.yaml
# Adds replicas and joins broker groups. It is no hook: `helm --wait` runs those only after all pods
# are ready, and a new replica becomes ready only after it was added.
apiVersion: batch/v1
kind: Job
metadata:
  name: raftmq-reconcile-d4f9fc85
  namespace: raftmq
  labels:
    app.kubernetes.io/component: jobs
    app.kubernetes.io/instance: raftmq
    app.kubernetes.io/name: raftmq
    raftmq-part: reconcile
spec:
  backoffLimit: 20
  template:
    metadata:
      labels:
        app.kubernetes.io/component: jobs
        app.kubernetes.io/instance: raftmq
        app.kubernetes.io/name: raftmq
        raftmq-part: reconcile
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - kubernetes
        - reconcile
        - --release=raftmq
        - --domain=raftmq.svc.cluster.local
        - --replicas=3
        - --broker-group=broker-a
        - --broker-group=broker-b
        - --cluster-secret-file=/run/raftmq/cluster/secret
        - --timeout=30d
        - --replace-stuck-pods
        env:
        - name: NAMESRV_ADDR
          value: raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876
        image: raftmq:0.1.0
        imagePullPolicy: IfNotPresent
        name: reconcile
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /run/raftmq/cluster
          name: cluster
          readOnly: true
      dnsConfig:
        options:
        - name: ndots
          value: "2"
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: raftmq-jobs
      terminationGracePeriodSeconds: 5
      volumes:
      - name: cluster
        secret:
          defaultMode: 288
          items:
          - key: cluster-secret
            path: secret
          optional: true
          secretName: raftmq-auth
