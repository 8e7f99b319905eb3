{{- include "raftmq.checkEarlierChart" . }}
{{- range $group := .Values.broker.groups }}
{{- $part := dict "root" $ "part" $group "component" "broker" }}
{{- $storage := include "raftmq.storage" $part | fromYaml }}
---
{{ include "raftmq.namesAndBudget" $part }}
---
# The address of this broker group in routes. It stays the same when pods are replaced.
{{ include "raftmq.clientService" $part }}
  ports:
    - { name: grpc, port: 8081 }
    - { name: remoting-vip, port: 10909 }
    - { name: remoting, port: 10911 }
---
# These variables are not in the pod template, so that a change of replicas restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
data:
  RAFTMQ_PEERS: {{ include "raftmq.peers" $part | quote }}
---
{{ include "raftmq.statefulSet" $part }}
  template: {{- include "raftmq.pod" (list $part (include "raftmq.brokerSpec" $part)) | nindent 4 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{- include "raftmq.claimSpec" (list $ $storage.templateSize) | nindent 8 }}

{{- range $storage.missing }}
---
# The claim template has an earlier, smaller size.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "raftmq.metadata" (merge (dict "name" .) $part) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: '1'
spec: {{- include "raftmq.claimSpec" (list $ $.Values.broker.storage.size) | nindent 2 }}
{{- end }}

{{- $set := lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "raftmq.name" $part) }}
{{- if and $set (not $set.status.readyReplicas) }}
---
# No pod of this broker group is ready. A rolling update would wait forever for its first pod, which
# cannot become ready alone. This hook deletes the StatefulSet and its pods, but not their volumes,
# and the upgrade creates them again.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "raftmq.metadata" $part | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: '2'
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  replicas: 0
  selector:
    matchLabels: { raftmq-part: placeholder }
  template:
    metadata:
      labels: { raftmq-part: placeholder }
    spec:
      {{- include "raftmq.podDefaults" $part | nindent 6 }}
      containers:
        - name: none
          image: none
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
{{- end }}
{{- end }}
