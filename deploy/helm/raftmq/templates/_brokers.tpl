{{/* These take a dict, as in _helpers.tpl. */}}

{{- define "raftmq.peers" -}}
{{- $format := include "raftmq.hostFormat" . }}
{{- range until (int .root.Values.broker.replicas) }}
{{- $host := printf $format . }}
{{- if . }};{{ end }}{{ printf "%d@%s:10912@%s:8081" . $host $host }}
{{- end }}
{{- if .root.Values.witness.enabled }}
{{- $witness := merge (dict "root" .root) (include "raftmq.witnessPart" .part | fromJson) }}
{{- printf ";%s@%s:10922@witness" (include "raftmq.witnessId" $witness) (printf (include "raftmq.hostFormat" $witness) 0) }}
{{- end }}
{{- end }}

{{/* The node ID of a witness. */}}
{{- define "raftmq.witnessId" -}}
{{ dig .group 2 .root.Values.witness.nodeIds | int }}
{{- end }}

{{/* The variables that are the same for all brokers. It takes the root. */}}
{{- define "raftmq.brokerEnv" -}}
{{- $broker := .Values.broker }}
{{- $route := default (printf "%s-{group}.%s:8081" .Release.Name (include "raftmq.domain" .)) $broker.routeAddress -}}
- { name: RAFTMQ_AUTO_MEMBERSHIP, value: 'true' }
- { name: RAFTMQ_MAX_STOP_WAIT_MS, value: '{{ int64 $broker.maxStopWaitSeconds }}s' }
- { name: NAMESRV_ADDR, value: {{ include "raftmq.namesrvAddr" . | quote }} }
{{- if ne $broker.remotingRouteAddress "pods" }}
{{- $route = printf "%s;remoting://%s" $route (default (regexReplaceAll ":[0-9]+$" $route ":10911") $broker.remotingRouteAddress) }}
{{- end }}
- { name: RAFTMQ_ROUTE_ADDRESS, value: {{ quote $route }} }
- { name: RAFTMQ_DATA_DIR, value: /var/lib/raftmq/data }
# The broker creates this user once. `kubectl exec POD -- raftmq ...` logs in with it.
- { name: RAFTMQ_ADMIN_USER, value: {{ quote .Values.auth.adminUser }} }
- { name: RAFTMQ_ADMIN_PASSWORD_FILE, value: /run/raftmq/admin/password }
# For `kubectl exec POD -- raftmq raft recover`.
- { name: RAFTMQ_CLUSTER_SECRET_FILE, value: /run/raftmq/cluster/secret }
{{- include "raftmq.nodeTlsEnv" . }}
{{- end }}

{{- define "raftmq.brokerSpec" -}}
{{- $broker := .root.Values.broker }}
{{- $restore := .root.Values.restore }}
{{- $s3 := include "raftmq.s3" (dig "archive" "s3" dict $broker) | fromYaml }}
{{- $secrets := include "raftmq.secretVolumes" . | fromYamlArray }}
{{ include "raftmq.nodeSpec" . }}
terminationGracePeriodSeconds: {{ add $broker.stopDelaySeconds $broker.maxStopWaitSeconds 60 }}
{{- if or $restore.from $restore.claimName }}
initContainers:
  - name: restore
    args:
      - restore
      - --if-empty
      - --broker-group={{ .part }}
      - --data-dir=/var/lib/raftmq/data
      - {{ printf "--from=%s" (default "/backup" $restore.from) | quote }}
      {{- with $restore.generation }}
      - {{ printf "--generation=%s" . | quote }}
      {{- end }}
      - {{ printf "--archive-bucket=%s" (or $restore.archiveBucket (dig "archive" "bucket" "" $broker) "none") | quote }}
    {{- include "raftmq.s3" (ternary $restore.s3 (dig "archive" "s3" dict $broker) (ne $restore.from "")) | nindent 4 }}
    volumeMounts:
      - { name: data, mountPath: /var/lib/raftmq }
      {{- if $restore.claimName }}
      - { name: backup, mountPath: /backup, readOnly: true }
      {{- end }}
{{- end }}
containers:
  - name: broker
    args: {{- include "raftmq.nodeArgs" . | nindent 6 }}
    {{- include "raftmq.probes" . | nindent 4 }}
    # Then SIGTERM: the broker waits until its group keeps a majority without it, and hands over.
    lifecycle:
      preStop:
        sleep: { seconds: {{ $broker.stopDelaySeconds }} }
    env:
      - { name: RAFTMQ_BROKER_GROUP, value: {{ quote .part }} }
      - name: RAFTMQ_NODE_ID
        valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
      - name: RAFTMQ_MACHINE_NAME
        valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
      - name: RAFTMQ_ZONE
        valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
      {{- include "raftmq.brokerEnv" .root | nindent 6 }}
      {{- with dig "archive" "bucket" "" $broker }}
      - { name: RAFTMQ_ARCHIVE_BUCKET, value: {{ quote . }} }
      {{- end }}
      {{- with $s3.env }}{{ toYaml . | nindent 6 }}{{ end }}
    envFrom:
      - configMapRef: { name: {{ include "raftmq.name" . }} }
      {{- with $s3.envFrom }}{{ toYaml . | nindent 6 }}{{ end }}
    ports:
      - { name: grpc, containerPort: 8081 }
      - { name: remoting-vip, containerPort: 10909 }
      - { name: remoting, containerPort: 10911 }
      - { name: raft, containerPort: 10912 }
      - { name: metrics, containerPort: 5557 }
    volumeMounts:
      - { name: data, mountPath: /var/lib/raftmq }
      {{- include "raftmq.mounts" $secrets | nindent 6 }}
volumes:
  {{- toYaml $secrets | nindent 2 }}
  {{- with $restore.claimName }}
  - name: backup
    persistentVolumeClaim: { claimName: {{ quote . }}, readOnly: true }
  {{- end }}
{{- end }}

{{/* The variables of a container that uses S3. It takes the `s3` values. */}}
{{- define "raftmq.s3" -}}
env:
  {{- with .endpoint }}
  - { name: RAFTMQ_S3_ENDPOINT, value: {{ quote . }} }
  {{- end }}
  {{- with .region }}
  - { name: RAFTMQ_S3_REGION, value: {{ quote . }} }
  {{- end }}
  {{- if .pathStyle }}
  - { name: RAFTMQ_S3_PATH_STYLE, value: 'true' }
  {{- end }}
{{- with .credentialsSecret }}
envFrom:
  - secretRef: { name: {{ quote . }} }
{{- end }}
{{- end }}

{{/* The spec of a broker's volume claim. It takes a list: the root, and the size. */}}
{{- define "raftmq.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with (first .).Values.broker.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ last . | quote }} }
{{- end }}

{{/*
How the volumes of a broker group get to broker.storage.size. Kubernetes forbids a change of the
claim template, so the template keeps its first size. The result is YAML: templateSize; grows, if
existing claims must be expanded; and missing, the claims to create at the new size.
*/}}
{{- define "raftmq.storage" -}}
{{- $storage := .root.Values.broker.storage }}
{{- $namespace := .root.Release.Namespace }}
{{- $name := include "raftmq.name" . }}
{{- $wanted := include "raftmq.bytes" $storage.size | int64 }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $result := dict "templateSize" (default $storage.size $storage.initialSize) "missing" list }}
{{- $replace := printf "To replace the volumes instead, run `kubectl -n %s delete statefulset %s --cascade=orphan` for each broker group, repeat the upgrade, and then delete the claim and the pod of one replica at a time" $namespace $name }}
{{- if $set }}
{{- $template := (first $set.spec.volumeClaimTemplates).spec }}
{{- $_ := set $result "templateSize" $template.resources.requests.storage }}
{{- if ne (default "" $template.storageClassName) $storage.className }}
{{- fail (printf "nothing was changed: the storage class of existing volumes cannot change. %s" $replace) }}
{{- end }}
{{- end }}
{{- $initial := include "raftmq.bytes" $result.templateSize | int64 }}
{{- if lt $wanted $initial }}
{{- fail (printf "nothing was changed: volumes cannot shrink from %s to %s. %s" $result.templateSize $storage.size $replace) }}
{{- else if and (gt $wanted $initial) $storage.initialSize }}
{{- $_ := set $result "grows" true }}
{{- else if gt $wanted $initial }}
{{- range until (int .root.Values.broker.replicas) }}
{{- $claimName := printf "data-%s-%d" $name . }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $namespace $claimName }}
{{- if not $claim }}
{{- $_ := set $result "missing" (append $result.missing $claimName) }}
{{- else if lt (max (include "raftmq.bytes" $claim.spec.resources.requests.storage) (include "raftmq.bytes" (dig "status" "capacity" "storage" "0" $claim))) $wanted }}
{{- $class := $claim.spec.storageClassName }}
{{- if not (and $class (lookup "storage.k8s.io/v1" "StorageClass" "" $class).allowVolumeExpansion) }}
{{- fail (printf "nothing was changed: %s cannot grow to %s, because its storage class lacks allowVolumeExpansion. %s" $claimName $storage.size $replace) }}
{{- end }}
{{- $_ := set $result "grows" true }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $result.grows (not .root.Values.jobs.kubernetesApi) }}
{{- fail "nothing was changed: growing volumes needs jobs.kubernetesApi=true. Otherwise raise spec.resources.requests.storage of each claim yourself, and repeat the upgrade" }}
{{- end }}
{{- toYaml $result }}
{{- end }}

{{/* Pods of an earlier chart neither wait for the quorum nor report their membership. It takes the root. */}}
{{- define "raftmq.checkEarlierChart" -}}
{{- $namespace := .Release.Namespace }}
{{- if and (lookup "apps/v1" "StatefulSet" $namespace (printf "%s-namesrv" .Release.Name)) (not (lookup "v1" "Service" $namespace (printf "%s-brokers" .Release.Name))) }}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $labels := default dict .metadata.labels }}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/component") "broker") }}
{{- $ready := int .status.readyReplicas }}
{{- if or (ne (int .spec.replicas) (int $.Values.broker.replicas)) (not (has (get $labels "raftmq-part") $.Values.broker.groups)) }}
{{- fail "nothing was changed: the release has an earlier chart. Upgrade with its broker.replicas and broker.groups first, and change them in a second upgrade" }}
{{- else if and $ready (lt $ready (int .spec.replicas)) }}
{{- fail (printf "nothing was changed: a pod of %s is not ready, and the pods of the earlier chart do not wait for the quorum. Get all pods ready, then repeat the upgrade" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
