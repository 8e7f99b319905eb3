{{/*
Unless noted, these take a dict: root; part, which is a broker group or else the name of the object;
and component, which is also the key of its values.
*/}}

{{/* It takes the root. */}}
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

{{/* The dict of the witness of a broker group, as JSON without the root. It takes the broker group. */}}
{{- define "raftmq.witnessPart" -}}
{{ dict "part" (printf "%s-witness" .) "group" . "component" "witness" | toJson }}
{{- end }}

{{/* Selects the pods that must not fail together: those of a StatefulSet, or the replicas and the witness of a broker group. */}}
{{- define "raftmq.memberSelector" -}}
{{- if and .root.Values.witness.enabled (ne .component "namesrv") }}
{{- $group := default .part .group -}}
matchLabels:
  app.kubernetes.io/name: raftmq
  app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
matchExpressions:
  - { key: app.kubernetes.io/component, operator: In, values: [broker, witness] }
  - { key: raftmq-part, operator: In, values: {{ list $group (printf "%s-witness" $group) | toJson }} }
{{- else -}}
matchLabels: {{- include "raftmq.labels" . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "raftmq.allLabels" -}}
{{- merge (include "raftmq.labels" . | fromYaml) (default dict .labels) .root.Values.commonLabels | toYaml }}
{{- end }}

{{/* The metadata of an object. The dict may also have a name, and further labels. */}}
{{- define "raftmq.metadata" -}}
name: {{ .name | default (include "raftmq.name" .) }}
namespace: {{ .root.Release.Namespace }}
labels: {{- include "raftmq.allLabels" . | nindent 2 }}
{{- end }}

{{/* It takes the root. */}}
{{- define "raftmq.namesrvAddr" -}}
{{- $format := include "raftmq.hostFormat" (dict "root" . "part" "namesrv") }}
{{- range until (int .Values.namesrv.replicas) }}{{ if . }};{{ end }}{{ printf $format . }}:9876{{ end }}
{{- end }}

{{/* The bytes of a quantity such as 50Gi. */}}
{{- define "raftmq.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 }}
{{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[A-Za-z]*$" .)) | int64 }}
{{- end }}

{{/* The Service and the disruption budget of a StatefulSet. A witness shares the budget of its replicas. */}}
{{- define "raftmq.namesAndBudget" -}}
apiVersion: v1
kind: Service
metadata: {{- include "raftmq.metadata" (merge (dict "name" (printf "%s-pods" (include "raftmq.name" .)) "labels" (dict "raftmq-metrics" "true")) .) | nindent 2 }}
spec:
  clusterIP: None
  # Pods have to find each other in order to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "raftmq.labels" . | nindent 4 }}
  ports:
    - { name: metrics, port: 5557 }
{{- if ne .component "witness" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "raftmq.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {{- include "raftmq.memberSelector" . | nindent 4 }}
{{- end }}
{{- end }}

{{/* The Service for the clients of a StatefulSet, up to its ports. */}}
{{- define "raftmq.clientService" -}}
{{- $service := (get .root.Values .component).service -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "raftmq.metadata" . | nindent 2 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | replace "{group}" $.part | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if and (eq $service.type "LoadBalancer") $service.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson $service.sourceRanges }}
  {{- end }}
  selector: {{- include "raftmq.labels" . | nindent 4 }}
{{- end }}

{{/* A StatefulSet, up to its pod template. */}}
{{- define "raftmq.statefulSet" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "raftmq.metadata" . | nindent 2 }}
spec:
  serviceName: {{ include "raftmq.name" . }}-pods
  replicas: {{ (get .root.Values .component).replicas | default 1 }}
  # No replica of a broker group is ready alone. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .root.Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "raftmq.labels" . | nindent 6 }}
{{- end }}

{{/*
The pod template of every workload. It takes a list: the dict, and the YAML of the pod's own spec,
which may also have labels and annotations. Every container gets the image, the resources and the
extras of the component.
*/}}
{{- define "raftmq.pod" -}}
{{- $part := first . }}
{{- $root := $part.root }}
{{- $values := get $root.Values $part.component }}
{{- $image := $root.Values.image }}
{{- $spec := last . | fromYaml }}
{{- if $spec.Error }}{{ fail $spec.Error }}{{ end }}
{{- range concat (default list $spec.initContainers) $spec.containers }}
{{- $_ := set . "image" (printf "%s:%s" $image.repository (default $root.Chart.AppVersion $image.tag)) }}
{{- $_ = set . "imagePullPolicy" $image.pullPolicy }}
{{- $_ = set . "resources" $values.resources }}
{{- $_ = set . "terminationMessagePolicy" "FallbackToLogsOnError" }}
{{- $_ = set . "securityContext" (dict "readOnlyRootFilesystem" true "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL"))) }}
{{- include "raftmq.extend" (list . "env" $values.extraEnv) }}
{{- include "raftmq.extend" (list . "envFrom" $values.extraEnvFrom) }}
{{- include "raftmq.extend" (list . "volumeMounts" $values.extraVolumeMounts) }}
{{- end }}
{{- include "raftmq.extend" (list $spec "initContainers" $values.initContainers) }}
{{- include "raftmq.extend" (list $spec "containers" $values.sidecars) }}
{{- include "raftmq.extend" (list $spec "volumes" $values.extraVolumes) }}
{{- include "raftmq.extend" (list $spec "imagePullSecrets" $image.pullSecrets) }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $values $key }}{{ $_ := set $spec $key . }}{{ end }}
{{- end }}
{{- $labels := merge (dict) (default dict $spec.labels) (default dict $values.podLabels) -}}
metadata:
  labels: {{- include "raftmq.allLabels" (merge (dict "labels" $labels) $part) | nindent 4 }}
  {{- with mergeOverwrite (default dict $spec.annotations) (default dict $values.podAnnotations) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- mergeOverwrite (include "raftmq.podDefaults" . | fromYaml) (omit $spec "labels" "annotations") (default dict $values.extraPodSpec | deepCopy) | toYaml | nindent 2 }}
{{- end }}

{{/* Appends to a list in a dict, and drops the key if the list is empty. It takes: dict, key, list. */}}
{{- define "raftmq.extend" -}}
{{- $all := concat (get (first .) (index . 1) | default list) (last . | default list) }}
{{- $_ := set (first .) (index . 1) $all }}
{{- if not $all }}{{ $_ = unset (first .) (index . 1) }}{{ end }}
{{- end }}

{{- define "raftmq.podDefaults" -}}
# A Service named raftmq would set RAFTMQ_PORT.
enableServiceLinks: false
automountServiceAccountToken: false
# Full names are resolved as they are, not in each search domain first.
dnsConfig:
  options: [{ name: ndots, value: '2' }]
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* Not empty if /metrics needs HTTPS. It takes the root. */}}
{{- define "raftmq.metricsUseTls" -}}
{{- $tls := .Values.tls }}
{{- if eq (ternary $tls.mode $tls.metricsMode (eq $tls.metricsMode "same")) "enforcing" }}true{{ end }}
{{- end }}

{{/* What the pods of brokers, witnesses and NameServers have in common. */}}
{{- define "raftmq.nodeSpec" -}}
annotations:
  prometheus.io/scrape: 'true'
  prometheus.io/port: '5557'
  {{- if include "raftmq.metricsUseTls" .root }}
  prometheus.io/scheme: https
  {{- end }}
  {{- if eq .component "witness" }}
  raftmq-credential: {{ ternary "cluster-secret" "witness-key" (empty (include "raftmq.hasWitnessKey" .)) }}
  {{- end }}
labels: { raftmq-spread: {{ .root.Values.spread }} }
affinity:
  podAntiAffinity:
    {{- if eq .root.Values.spread "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        # The rule of a running pod also applies to new pods. It must not block `preferred`.
        {{- $spread := dict "matchLabels" (dict "raftmq-spread" "required") }}
        labelSelector: {{ include "raftmq.memberSelector" . | fromYaml | merge $spread | toJson }}
    {{- end }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {{- include "raftmq.memberSelector" . | nindent 12 }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {{- include "raftmq.memberSelector" . | nindent 6 }}
{{- end }}

{{/* The arguments of a broker, witness or NameServer. The dict may also have settings. They are flags, so a mistyped one is an error. */}}
{{- define "raftmq.nodeArgs" -}}
- {{ .component }}
- --metrics-port=5557
{{ include "raftmq.securityFlags" . | trim }}
{{- $settings := default (get .root.Values .component).settings .settings }}
{{- range $name, $value := $settings }}
{{- /* Helm would write a large number as 1e+09. */}}
- {{ printf "--%s=%v" (kebabcase $name) (ternary (int64 $value) $value (kindIs "float64" $value)) | quote }}
{{- end }}
{{- end }}

{{- define "raftmq.probes" -}}
# A process that fails a probe is killed without waiting for the quorum.
startupProbe:
  httpGet: { port: 5557, path: /livez }
  periodSeconds: 1
  timeoutSeconds: 5
  failureThreshold: 1800
  terminationGracePeriodSeconds: 30
livenessProbe:
  httpGet: { port: 5557, path: /livez }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
  terminationGracePeriodSeconds: 30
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
