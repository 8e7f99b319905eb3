{{- include "raftmq.checkSecurity" . }}
{{- $secret := "" }}
{{- if not .Values.auth.existingSecret }}
{{- $name := include "raftmq.authSecret" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
{{- $isRunning := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-namesrv" .Release.Name) }}
{{- $keepsSecret := or .Values.clusterSecret (and .Values.broker.settings.trustUnsignedBrokers .Values.namesrv.settings.trustUnsignedBrokers) }}
{{- if and $isRunning (not (and $keepsSecret .Values.auth.allowAnonymous)) }}
{{- fail (printf "the cluster is running, but the Secret %s does not exist; new credentials would lock out its brokers and clients. Restore the Secret, or set auth.existingSecret. To secure an open cluster, first upgrade with auth.allowAnonymous=true, and with either your clusterSecret or trustUnsignedBrokers=true in broker.settings and namesrv.settings" $name) }}
{{- end }}
{{- $data = dict "cluster-secret" (randAlphaNum 48 | b64enc) "admin-password" (randAlphaNum 32 | b64enc) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "raftmq.allLabels" (dict "root" . "component" "auth") | nindent 4 }}
  annotations:
    # The volumes outlive the release, and the passwords on them are encrypted with the cluster secret.
    helm.sh/resource-policy: keep
# A tool that renders new random values gets an error instead of replacing these.
immutable: true
data: {{- toYaml $data | nindent 2 }}
{{- $secret = get $data "cluster-secret" | b64dec }}
{{- end }}

{{- /* The keys of the witnesses are here, because only this template knows a cluster secret that it has just generated. */}}
{{- if .Values.witness.enabled }}
{{- if or .Values.auth.existingSecret .Values.clusterSecret }}{{ $secret = include "raftmq.ownClusterSecret" . }}{{ end }}
{{- range .Values.broker.groups }}
{{- $part := merge (dict "root" $ "secret" $secret) (include "raftmq.witnessPart" . | fromJson) }}
{{- if and $secret (not (get $.Values.witness.keySecrets .)) }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "raftmq.metadata" (merge (dict "name" (printf "%s-key" (include "raftmq.name" $part))) $part) | nindent 2 }}
data:
  witness-key: {{ include "raftmq.witnessKey" $part | b64enc }}
{{- end }}
{{- end }}
{{- end }}
