{{- $broker := .Values.broker }}
{{- $namesrvs := list }}
{{- range until (int .Values.namesrv.replicas) }}
{{- $host := printf (include "raftmq.hostFormat" (dict "root" $ "part" "namesrv")) . }}
{{- $namesrvs = append $namesrvs (printf "%s:9876" $host) }}
{{- end }}
{{- $routeAddress := default (printf "%s-{group}.%s:8081" .Release.Name (include "raftmq.domain" .)) $broker.routeAddress }}

{{- range $group := $broker.groups }}
{{- $part := dict "root" $ "part" $group "component" "broker" }}
{{- $peers := list }}
{{- range until (int $broker.replicas) }}
{{- $host := printf (include "raftmq.hostFormat" $part) . }}
{{- $peers = append $peers (printf "%d@%s:10912@%s:8081" . $host $host) }}
{{- end }}
---
{{ include "raftmq.namesAndBudget" $part }}
---
# The address of this broker group in routes. It stays the same when pods are replaced.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftmq.name" $part }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "raftmq.labels" $part | nindent 4 }}
  {{- with $broker.service.annotations }}
  annotations: {{- toYaml . | replace "{group}" $group | nindent 4 }}
  {{- end }}
spec:
  type: {{ $broker.service.type }}
  {{- if and (eq $broker.service.type "LoadBalancer") $broker.service.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson $broker.service.sourceRanges }}
  {{- end }}
  selector: {{- include "raftmq.labels" $part | nindent 4 }}
  ports:
    - { name: grpc, port: 8081 }
---
{{ include "raftmq.statefulSet" $part }}
      terminationGracePeriodSeconds: {{ add $broker.stopDelaySeconds 30 }}
      containers:
        - name: broker
          {{- include "raftmq.container" $part | nindent 10 }}
          # Then SIGTERM: a leader transfers leadership, and clients are asked to reconnect.
          lifecycle:
            preStop:
              sleep: { seconds: {{ $broker.stopDelaySeconds }} }
          env:
            - name: RAFTMQ_BROKER_GROUP
              value: {{ $group | quote }}
            - name: RAFTMQ_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: RAFTMQ_PEERS
              value: {{ join ";" $peers | quote }}
            - name: NAMESRV_ADDR
              value: {{ join ";" $namesrvs | quote }}
            - name: RAFTMQ_ROUTE_ADDRESS
              value: {{ $routeAddress | quote }}
            - name: RAFTMQ_DATA_DIR
              value: /var/lib/raftmq/data
            # The broker creates this user once. `kubectl exec POD -- raftmq ...` logs in with it.
            - name: RAFTMQ_ADMIN_USER
              value: {{ $.Values.auth.adminUser | quote }}
            - name: RAFTMQ_ADMIN_PASSWORD_FILE
              value: /run/raftmq/admin/password
            {{- if include "raftmq.isMutual" $ }}
            - name: RAFTMQ_TLS_CA
              value: /run/raftmq/tls/ca.crt
            - name: RAFTMQ_TLS_CERT
              value: /run/raftmq/tls/tls.crt
            - name: RAFTMQ_TLS_KEY
              value: /run/raftmq/tls/tls.key
            - name: RAFTMQ_TLS_SERVER_NAME
              value: {{ include "raftmq.endpointHost" $ }}
            {{- end }}
          ports:
            - { name: grpc, containerPort: 8081 }
            - { name: raft, containerPort: 10912 }
            - { name: metrics, containerPort: 5557 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raftmq }
            {{- include "raftmq.secretMounts" $part | trim | nindent 12 }}
      volumes:
        {{- include "raftmq.secretVolumes" $part | trim | nindent 8 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $broker.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote $broker.storage.size }} }
{{- end }}
