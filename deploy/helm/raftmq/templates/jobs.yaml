{{/* A container that runs `raftmq kubernetes COMMAND`. It takes a dict: root, command, flags. */}}
{{- define "raftmq.stepSpec" -}}
{{- $root := .root }}
{{- $volumes := list }}
{{- range include "raftmq.secretVolumes" (dict "root" $root "component" "jobs") | fromYamlArray }}
{{- /* The first upgrade of an open cluster creates the Secret after the hook. */}}
{{- $_ := set .secret "optional" true }}
{{- $volumes = append $volumes . }}
{{- end }}
restartPolicy: Never
terminationGracePeriodSeconds: 5
{{- if and (eq .command "reconcile") $root.Values.jobs.kubernetesApi }}
serviceAccountName: {{ $root.Release.Name }}-jobs
automountServiceAccountToken: true
{{- end }}
containers:
  - name: {{ .command }}
    args:
      - kubernetes
      - {{ .command }}
      - --release={{ $root.Release.Name }}
      - --domain={{ include "raftmq.domain" $root }}
      - --replicas={{ $root.Values.broker.replicas }}
      {{- range $root.Values.broker.groups }}
      - --broker-group={{ . }}
      {{- end }}
      - --cluster-secret-file=/run/raftmq/cluster/secret
      {{- toYaml .flags | nindent 6 }}
    env:
      - { name: NAMESRV_ADDR, value: {{ include "raftmq.namesrvAddr" $root | quote }} }
      {{- include "raftmq.nodeTlsEnv" $root | nindent 6 }}
    volumeMounts: {{- include "raftmq.mounts" $volumes | nindent 6 }}
volumes: {{ toJson $volumes }}
{{- end }}

{{- define "raftmq.provisionSpec" -}}
{{- $provisioning := .Values.provisioning }}
{{- $tool := include "raftmq.tool" (dict "root" .) | fromYaml }}
{{- $volumes := append $tool.volumes (dict "name" "definitions" "configMap" (dict "name" (printf "%s-provisioning" .Release.Name))) }}
{{- with $provisioning.passwordSecret }}
{{- $volumes = append $volumes (dict "name" "passwords" "secret" (dict "secretName" .)) }}
{{- end }}
restartPolicy: Never
containers:
  - name: apply
    args:
      - apply
      - -f
      - /run/raftmq/definitions
      - --namesrv={{ include "raftmq.namesrvAddr" . }}
      {{- if $provisioning.passwordSecret }}
      - --password-dir=/run/raftmq/passwords
      {{- end }}
      {{- concat $tool.args $provisioning.extraArgs | toYaml | nindent 6 }}
    volumeMounts: {{- include "raftmq.mounts" $volumes | nindent 6 }}
volumes: {{ toJson $volumes }}
{{- end }}

{{/* It takes a dict: root, part, spec, retries, and for a hook also events and weight. */}}
{{- define "raftmq.job" -}}
{{- $part := dict "root" .root "part" .part "component" "jobs" "name" .name -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "raftmq.metadata" $part | nindent 2 }}
  {{- with .events }}
  annotations:
    helm.sh/hook: {{ . }}
    helm.sh/hook-weight: {{ quote $.weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
  {{- end }}
spec:
  backoffLimit: {{ .retries }}
  template: {{- include "raftmq.pod" (list $part .spec) | nindent 4 }}
{{- end }}

{{- $timeout := printf "--timeout=%ds" (int .Values.jobs.timeoutSeconds) }}
{{- $growth := list }}
{{- $sets := list }}
{{- $pods := list }}
{{- $claims := list }}
{{- range $group := .Values.broker.groups }}
{{- $part := dict "root" $ "part" $group }}
{{- $name := include "raftmq.name" $part }}
{{- if (include "raftmq.storage" $part | fromYaml).grows }}
{{- $growth = list (printf "--volume-size=%s" $.Values.broker.storage.size) }}
{{- end }}
{{- $sets = append $sets $name }}
{{- range until (int $.Values.broker.replicas) }}
{{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- $claims = append $claims (printf "data-%s-%d" $name .) }}
{{- end }}
{{- end }}

{{- $flags := list $timeout }}
{{- range .Values.broker.abandon }}{{ $flags = append $flags (printf "--abandon=%s" .) }}{{ end }}
{{- $prepare := include "raftmq.stepSpec" (dict "root" . "command" "prepare" "flags" $flags) }}
---
# Removes replicas and broker groups before their pods are deleted, or refuses the change.
{{ include "raftmq.job" (dict "root" . "part" "prepare" "spec" $prepare "retries" 0 "events" "pre-upgrade,pre-rollback" "weight" 0) }}

{{- $flags = concat (list "--timeout=30d") $growth }}
{{- if .Values.jobs.kubernetesApi }}{{ $flags = append $flags "--replace-stuck-pods" }}{{ end }}
{{- $reconcile := include "raftmq.stepSpec" (dict "root" . "command" "reconcile" "flags" $flags) }}
{{- /* A Job cannot change, so each revision has its own. Without Helm, the revision is always 1. */}}
{{- $id := list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
---
# Adds replicas and joins broker groups. It is no hook: `helm --wait` runs those only after all pods
# are ready, and a new replica becomes ready only after it was added.
{{ include "raftmq.job" (dict "root" . "part" "reconcile" "name" (printf "%s-reconcile-%s" .Release.Name $id) "spec" $reconcile "retries" 20) }}

{{- $definitions := dict }}
{{- range list "topics" "consumerGroups" "users" "quotas" }}
{{- if get $.Values.provisioning . }}{{ $_ := set $definitions . (get $.Values.provisioning .) }}{{ end }}
{{- end }}
{{- $verify := include "raftmq.stepSpec" (dict "root" . "command" "reconcile" "flags" (append $growth $timeout)) }}
---
# Makes Helm wait for the same steps, and report their failure.
{{ include "raftmq.job" (dict "root" . "part" "verify" "spec" $verify "retries" 0 "events" (printf "%spost-upgrade,post-rollback" (ternary "post-install," "" (not (empty $definitions)))) "weight" 0) }}

{{- if $definitions }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "raftmq.metadata" (dict "root" . "part" "provisioning" "component" "jobs") | nindent 2 }}
data:
  definitions.yaml: | {{- toYaml $definitions | nindent 4 }}
---
{{ include "raftmq.job" (dict "root" . "part" "provisioning" "spec" (include "raftmq.provisionSpec" .) "retries" 3 "events" "post-install,post-upgrade,post-rollback" "weight" 1) }}
{{- end }}

{{- if .Values.jobs.kubernetesApi }}
{{- $metadata := include "raftmq.metadata" (dict "root" . "part" "jobs" "component" "jobs") }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: {{ toJson $sets }} }
  - { apiGroups: [''], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }} }
  {{- if $growth }}
  - { apiGroups: [''], resources: [persistentvolumeclaims], verbs: [get, patch], resourceNames: {{ toJson $claims }} }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-jobs }
subjects:
  - { kind: ServiceAccount, name: {{ .Release.Name }}-jobs, namespace: {{ .Release.Namespace }} }
{{- end }}
