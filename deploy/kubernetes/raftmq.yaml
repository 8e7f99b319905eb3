# The chart with its defaults, for the namespace raftmq. Create the Secret raftmq-auth first: docs/operate/kubernetes.md. Made by
#   REWRITE=1 npm run test:compat -- chart
---
# Source: raftmq/templates/console.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftmq-console
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: console
    raftmq-part: "console"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: namesrv
    raftmq-part: "namesrv"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: namesrv
    raftmq-part: "namesrv"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: "raftmq"
      app.kubernetes.io/component: namesrv
      raftmq-part: "namesrv"
---
# Source: raftmq/templates/brokers.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-a-pods
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
  ports:
    - { name: grpc, port: 8081 }
---
# Source: raftmq/templates/brokers.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-broker-b-pods
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
  ports:
    - { name: grpc, port: 8081 }
---
# Source: raftmq/templates/console.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-console
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: console
    raftmq-part: "console"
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
# The endpoint for clients. Any broker behind it serves the routes.
apiVersion: v1
kind: Service
metadata:
  name: raftmq
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
spec:
  selector:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
  ports:
    - { name: grpc, port: 8081 }
---
# Source: raftmq/templates/namesrv.yaml
apiVersion: v1
kind: Service
metadata:
  name: raftmq-namesrv-pods
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: namesrv
    raftmq-part: "namesrv"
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
# Source: raftmq/templates/console.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: raftmq-console
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: console
    raftmq-part: "console"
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
        app.kubernetes.io/name: raftmq
        app.kubernetes.io/instance: "raftmq"
        app.kubernetes.io/component: console
        raftmq-part: "console"
      annotations:
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      dnsConfig:
        options: [{ name: ndots, value: '2' }]
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: console
          image: "raftmq:0.1.0"
          imagePullPolicy: IfNotPresent
          args:
            - console
            - --host=0.0.0.0
            - "--namesrv=raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876"
            - "--allowed-host=raftmq-console"
            - "--allowed-host=raftmq-console.raftmq"
            - "--allowed-host=raftmq-console.raftmq.svc"
            - "--allowed-host=raftmq-console.raftmq.svc.cluster.local"
          ports:
            - { name: http, containerPort: 8080 }
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 256Mi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
          livenessProbe:
            httpGet: { port: 8080, path: /healthz }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { port: 8080, path: /healthz }
            periodSeconds: 2
            timeoutSeconds: 2
---
# Source: raftmq/templates/brokers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq-broker-a
  namespace: raftmq
  labels:
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-a"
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
        app.kubernetes.io/name: raftmq
        app.kubernetes.io/instance: "raftmq"
        app.kubernetes.io/component: broker
        raftmq-part: "broker-a"
      annotations:
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      # A Service named raftmq would set RAFTMQ_PORT.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Whole names are asked for as they are, not in each search domain first.
      dnsConfig:
        options: [{ name: ndots, value: '2' }]
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: raftmq
                  app.kubernetes.io/instance: "raftmq"
                  app.kubernetes.io/component: broker
                  raftmq-part: "broker-a"
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: raftmq
              app.kubernetes.io/instance: "raftmq"
              app.kubernetes.io/component: broker
              raftmq-part: "broker-a"
      terminationGracePeriodSeconds: 35
      containers:
        - name: broker
          image: "raftmq:0.1.0"
          imagePullPolicy: IfNotPresent
          args:
            - broker
            - --metrics-port=5557
            - --cluster-secret-file=/run/raftmq/cluster/secret
            - --access-control=enforce
            - --tls-mode=permissive
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
          startupProbe:
            httpGet: { port: 5557, path: /livez }
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: { port: 5557, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # The disks of a group are full at the same time: consumers have to reach it then, and updates to go on.
            httpGet: { port: 5557, path: '/readyz?exclude=disk-full' }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # Then SIGTERM: a leader transfers leadership, and clients are asked to reconnect.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          env:
            - name: RAFTMQ_BROKER_GROUP
              value: "broker-a"
            - name: RAFTMQ_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: RAFTMQ_PEERS
              value: "0@raftmq-broker-a-0.raftmq-broker-a-pods.raftmq.svc.cluster.local:10912@raftmq-broker-a-0.raftmq-broker-a-pods.raftmq.svc.cluster.local:8081;1@raftmq-broker-a-1.raftmq-broker-a-pods.raftmq.svc.cluster.local:10912@raftmq-broker-a-1.raftmq-broker-a-pods.raftmq.svc.cluster.local:8081;2@raftmq-broker-a-2.raftmq-broker-a-pods.raftmq.svc.cluster.local:10912@raftmq-broker-a-2.raftmq-broker-a-pods.raftmq.svc.cluster.local:8081"
            - name: NAMESRV_ADDR
              value: "raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876"
            - name: RAFTMQ_ROUTE_ADDRESS
              value: "raftmq-{group}.raftmq.svc.cluster.local:8081"
            - name: RAFTMQ_DATA_DIR
              value: /var/lib/raftmq/data
            # The broker creates this user once. `kubectl exec POD -- raftmq ...` logs in with it.
            - name: RAFTMQ_ADMIN_USER
              value: "admin"
            - name: RAFTMQ_ADMIN_PASSWORD_FILE
              value: /run/raftmq/admin/password
          ports:
            - { name: grpc, containerPort: 8081 }
            - { name: raft, containerPort: 10912 }
            - { name: metrics, containerPort: 5557 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raftmq }
            - { name: cluster, mountPath: /run/raftmq/cluster, readOnly: true }
            - { name: admin, mountPath: /run/raftmq/admin, readOnly: true }
      volumes:
        - name: cluster
          secret:
            secretName: "raftmq-auth"
            items: [{ key: cluster-secret, path: secret }]
        - name: admin
          secret:
            secretName: "raftmq-auth"
            items: [{ key: admin-password, path: password }]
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: broker
    raftmq-part: "broker-b"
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
        app.kubernetes.io/name: raftmq
        app.kubernetes.io/instance: "raftmq"
        app.kubernetes.io/component: broker
        raftmq-part: "broker-b"
      annotations:
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      # A Service named raftmq would set RAFTMQ_PORT.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Whole names are asked for as they are, not in each search domain first.
      dnsConfig:
        options: [{ name: ndots, value: '2' }]
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: raftmq
                  app.kubernetes.io/instance: "raftmq"
                  app.kubernetes.io/component: broker
                  raftmq-part: "broker-b"
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: raftmq
              app.kubernetes.io/instance: "raftmq"
              app.kubernetes.io/component: broker
              raftmq-part: "broker-b"
      terminationGracePeriodSeconds: 35
      containers:
        - name: broker
          image: "raftmq:0.1.0"
          imagePullPolicy: IfNotPresent
          args:
            - broker
            - --metrics-port=5557
            - --cluster-secret-file=/run/raftmq/cluster/secret
            - --access-control=enforce
            - --tls-mode=permissive
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
          startupProbe:
            httpGet: { port: 5557, path: /livez }
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: { port: 5557, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # The disks of a group are full at the same time: consumers have to reach it then, and updates to go on.
            httpGet: { port: 5557, path: '/readyz?exclude=disk-full' }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # Then SIGTERM: a leader transfers leadership, and clients are asked to reconnect.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          env:
            - name: RAFTMQ_BROKER_GROUP
              value: "broker-b"
            - name: RAFTMQ_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: RAFTMQ_PEERS
              value: "0@raftmq-broker-b-0.raftmq-broker-b-pods.raftmq.svc.cluster.local:10912@raftmq-broker-b-0.raftmq-broker-b-pods.raftmq.svc.cluster.local:8081;1@raftmq-broker-b-1.raftmq-broker-b-pods.raftmq.svc.cluster.local:10912@raftmq-broker-b-1.raftmq-broker-b-pods.raftmq.svc.cluster.local:8081;2@raftmq-broker-b-2.raftmq-broker-b-pods.raftmq.svc.cluster.local:10912@raftmq-broker-b-2.raftmq-broker-b-pods.raftmq.svc.cluster.local:8081"
            - name: NAMESRV_ADDR
              value: "raftmq-namesrv-0.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-1.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876;raftmq-namesrv-2.raftmq-namesrv-pods.raftmq.svc.cluster.local:9876"
            - name: RAFTMQ_ROUTE_ADDRESS
              value: "raftmq-{group}.raftmq.svc.cluster.local:8081"
            - name: RAFTMQ_DATA_DIR
              value: /var/lib/raftmq/data
            # The broker creates this user once. `kubectl exec POD -- raftmq ...` logs in with it.
            - name: RAFTMQ_ADMIN_USER
              value: "admin"
            - name: RAFTMQ_ADMIN_PASSWORD_FILE
              value: /run/raftmq/admin/password
          ports:
            - { name: grpc, containerPort: 8081 }
            - { name: raft, containerPort: 10912 }
            - { name: metrics, containerPort: 5557 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raftmq }
            - { name: cluster, mountPath: /run/raftmq/cluster, readOnly: true }
            - { name: admin, mountPath: /run/raftmq/admin, readOnly: true }
      volumes:
        - name: cluster
          secret:
            secretName: "raftmq-auth"
            items: [{ key: cluster-secret, path: secret }]
        - name: admin
          secret:
            secretName: "raftmq-auth"
            items: [{ key: admin-password, path: password }]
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
    app.kubernetes.io/name: raftmq
    app.kubernetes.io/instance: "raftmq"
    app.kubernetes.io/component: namesrv
    raftmq-part: "namesrv"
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
        app.kubernetes.io/name: raftmq
        app.kubernetes.io/instance: "raftmq"
        app.kubernetes.io/component: namesrv
        raftmq-part: "namesrv"
      annotations:
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      # A Service named raftmq would set RAFTMQ_PORT.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Whole names are asked for as they are, not in each search domain first.
      dnsConfig:
        options: [{ name: ndots, value: '2' }]
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: raftmq
                  app.kubernetes.io/instance: "raftmq"
                  app.kubernetes.io/component: namesrv
                  raftmq-part: "namesrv"
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: raftmq
              app.kubernetes.io/instance: "raftmq"
              app.kubernetes.io/component: namesrv
              raftmq-part: "namesrv"
      terminationGracePeriodSeconds: 30
      containers:
        - name: namesrv
          image: "raftmq:0.1.0"
          imagePullPolicy: IfNotPresent
          args:
            - namesrv
            - --metrics-port=5557
            - --cluster-secret-file=/run/raftmq/cluster/secret
            - --tls-mode=permissive
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 256Mi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
          startupProbe:
            httpGet: { port: 5557, path: /livez }
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 1800
          livenessProbe:
            httpGet: { port: 5557, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # The disks of a group are full at the same time: consumers have to reach it then, and updates to go on.
            httpGet: { port: 5557, path: '/readyz?exclude=disk-full' }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          ports:
            - { name: grpc, containerPort: 9876 }
            - { name: metrics, containerPort: 5557 }
          volumeMounts:
            - { name: cluster, mountPath: /run/raftmq/cluster, readOnly: true }
      volumes:
        - name: cluster
          secret:
            secretName: "raftmq-auth"
            items: [{ key: cluster-secret, path: secret }]
