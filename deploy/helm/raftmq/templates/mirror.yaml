{{- define "raftmq.mirrorSpec" -}}
{{- $mirror := .Values.mirror }}
{{- if and $mirror.from $mirror.to }}
{{- fail "set mirror.from or mirror.to, not both: this release is the other cluster" }}
{{- end }}
{{- $remote := ternary "from" "to" (ne $mirror.from "") }}
{{- $own := ternary "to" "from" (ne $mirror.from "") }}
{{- $tool := include "raftmq.tool" (dict "root" . "prefix" (printf "%s-" $own)) | fromYaml }}
{{- $volumes := $tool.volumes }}
annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '5557' }
containers:
  - name: mirror
    args:
      - mirror
      - --host=0.0.0.0
      - --metrics-port=5557
      - {{ printf "--name=%s" $mirror.name | quote }}
      - --{{ $own }}={{ include "raftmq.endpointHost" . }}:8081
      - {{ printf "--%s=%s" $remote (get $mirror $remote) | quote }}
      {{- with $mirror.passwordSecret }}
      {{- $volumes = append $volumes (dict "name" "remote" "secret" (dict "secretName" .)) }}
      - {{ printf "--%s-user=%s" $remote $mirror.user | quote }}
      - --{{ $remote }}-password-file=/run/raftmq/remote/password
      {{- end }}
      {{- with $mirror.caSecret }}
      {{- $volumes = append $volumes (dict "name" "remote-ca" "secret" (dict "secretName" . "items" (list (dict "key" "ca.crt" "path" "ca.crt")))) }}
      - --{{ $remote }}-tls-ca=/run/raftmq/remote-ca/ca.crt
      {{- end }}
      {{- range $mirror.topics }}
      - {{ printf "--topic=%s" . | quote }}
      {{- end }}
      {{- concat $tool.args $mirror.extraArgs | toYaml | nindent 6 }}
    ports:
      - { name: metrics, containerPort: 5557 }
    # No readiness probe: an unavailable remote cluster must not fail an upgrade of this one.
    livenessProbe:
      httpGet: { port: 5557, path: /livez }
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
    volumeMounts: {{- include "raftmq.mounts" $volumes | nindent 6 }}
volumes: {{ toJson $volumes }}
{{- end }}

{{- if or .Values.mirror.from .Values.mirror.to }}
{{- $part := dict "root" $ "part" "mirror" "component" "mirror" }}
apiVersion: v1
kind: Service
metadata: {{- include "raftmq.metadata" (merge (dict "labels" (dict "raftmq-metrics" "true")) $part) | nindent 2 }}
spec:
  clusterIP: None
  selector: {{- include "raftmq.labels" $part | nindent 4 }}
  ports:
    - { name: mirror-metrics, port: 5557 }
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "raftmq.labels" $part | nindent 6 }}
  template: {{- include "raftmq.pod" (list $part (include "raftmq.mirrorSpec" .)) | nindent 4 }}
{{- end }}
