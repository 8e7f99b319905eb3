{{/* All but the first take a dict: root; part, which is namesrv or a broker group; component, namesrv or broker. */}}

{{- define "raftmq.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "raftmq.name" -}}
{{- $name := printf "%s-%s" .root.Release.Name .part }}
{{- if gt (len $name) 52 }}
{{- fail (printf "%s is too long for a StatefulSet, which may have 52 characters: shorten the name of the release or of the broker group" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* The name of a pod in DNS, with %d for its number. */}}
{{- define "raftmq.hostFormat" -}}
{{ include "raftmq.name" . }}-%d.{{ include "raftmq.name" . }}-pods.{{ include "raftmq.domain" .root }}
{{- end }}

{{- define "raftmq.labels" -}}
app.kubernetes.io/name: raftmq
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- with .part }}
raftmq-part: {{ . | quote }}
{{- end }}
{{- end }}

{{/* What stands beside each StatefulSet. */}}
{{- define "raftmq.namesAndBudget" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftmq.name" . }}-pods
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "raftmq.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Pods have to find each other in order to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "raftmq.labels" . | nindent 4 }}
  ports:
    - { name: metrics, port: 5557 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "raftmq.name" . }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "raftmq.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "raftmq.labels" . | nindent 6 }}
{{- end }}

{{/* A StatefulSet, up to where the containers of its pods follow. */}}
{{- define "raftmq.statefulSet" -}}
{{- $values := get .root.Values .component -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "raftmq.name" . }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "raftmq.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "raftmq.name" . }}-pods
  replicas: {{ $values.replicas }}
  # No replica of a broker group is ready alone. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .root.Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "raftmq.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftmq.labels" . | nindent 8 }}
      {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "5557" }}
      {{- $tls := .root.Values.tls }}
      {{- if eq (ternary $tls.mode $tls.metricsMode (eq $tls.metricsMode "same")) "enforcing" }}
      {{- $_ := set $scrape "prometheus.io/scheme" "https" }}
      {{- end }}
      annotations: {{- mergeOverwrite $scrape $values.podAnnotations | toYaml | nindent 8 }}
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
      {{- with .root.Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with get $values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- if eq .root.Values.spread "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "raftmq.labels" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "raftmq.labels" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "raftmq.labels" . | nindent 14 }}
{{- end }}

{{/* What the containers of brokers and NameServers have in common. Settings are flags: a mistyped one ends the start. */}}
{{- define "raftmq.container" -}}
{{- $values := get .root.Values .component }}
{{- $image := .root.Values.image -}}
image: {{ printf "%s:%s" $image.repository (default .root.Chart.AppVersion $image.tag) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
args:
  - {{ .component }}
  - --metrics-port=5557
  {{- include "raftmq.securityFlags" . | trim | nindent 2 }}
  {{- range $name, $value := $values.settings }}
  {{- /* Helm would write a large number as 1e+09. */}}
  - {{ printf "--%s=%v" (kebabcase $name) (ternary (int64 $value) $value (kindIs "float64" $value)) | quote }}
  {{- end }}
resources: {{- toYaml $values.resources | nindent 2 }}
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
{{- end }}

{{/* Not empty if the console is enabled and can connect. It takes the root. */}}
{{- define "raftmq.hasConsole" -}}
{{- if and .Values.console.enabled (or .Values.console.clientSecret (ne .Values.tls.clientAuth "required")) }}true{{ end }}
{{- end }}
