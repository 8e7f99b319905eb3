{{- define "raftmq.namesrvSpec" -}}
{{- $volumes := include "raftmq.secretVolumes" . | fromYamlArray }}
{{ include "raftmq.nodeSpec" . }}
terminationGracePeriodSeconds: 30
containers:
  - name: namesrv
    args: {{- include "raftmq.nodeArgs" . | nindent 6 }}
    {{- include "raftmq.probes" . | nindent 4 }}
    lifecycle:
      preStop:
        sleep: { seconds: 5 }
    ports:
      - { name: grpc, containerPort: 9876 }
      - { name: metrics, containerPort: 5557 }
    volumeMounts: {{- include "raftmq.mounts" $volumes | nindent 6 }}
volumes: {{ toJson $volumes }}
{{- end }}

{{- $part := dict "root" $ "part" "namesrv" "component" "namesrv" -}}
{{ include "raftmq.namesAndBudget" $part }}
---
# The address of the NameServers for remoting clients.
{{ include "raftmq.clientService" $part }}
  ports:
    - { name: namesrv, port: 9876 }
---
{{ include "raftmq.statefulSet" $part }}
  template: {{- include "raftmq.pod" (list $part (include "raftmq.namesrvSpec" $part)) | nindent 4 }}
