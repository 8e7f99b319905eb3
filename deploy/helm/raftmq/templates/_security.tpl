{{/* These take the root context. */}}

{{- define "raftmq.endpointHost" -}}
{{ .Release.Name }}.{{ include "raftmq.domain" . }}
{{- end }}

{{- define "raftmq.authSecret" -}}
{{ default (printf "%s-auth" .Release.Name) .Values.auth.existingSecret }}
{{- end }}

{{- define "raftmq.tlsSecret" -}}
{{ .Values.tls.existingSecret }}
{{- end }}

{{- define "raftmq.accessControl" -}}
{{- $mode := .Values.auth.accessControl }}
{{- if kindIs "bool" $mode }}{{ $mode = "off" }}{{ end }}
{{- default (ternary "off" "enforce" .Values.auth.allowAnonymous) $mode }}
{{- end }}

{{/* Not empty if the nodes connect to each other with mutual TLS. */}}
{{- define "raftmq.isMutual" -}}
{{- if or .Values.tls.mutual (eq .Values.tls.mode "enforcing") }}true{{ end }}
{{- end }}

{{/* Refuses values with which the nodes would not start, or would be open by accident. */}}
{{- define "raftmq.checkSecurity" -}}
{{- $mode := include "raftmq.accessControl" . }}
{{- $tls := .Values.tls }}
{{- $service := .Values.broker.service }}
{{- $usesCa := or (include "raftmq.isMutual" .) (ne $tls.clientAuth "none") }}
{{- if and (ne $mode "enforce") (not .Values.auth.allowAnonymous) }}
{{- fail (printf "auth.accessControl=%s serves clients without credentials: confirm that with auth.allowAnonymous=true" $mode) }}
{{- end }}
{{- if and (ne $mode "enforce") (eq $service.type "LoadBalancer") (not $service.sourceRanges) }}
{{- fail "a LoadBalancer would publish all messages and the admin API to anonymous clients: set auth.accessControl=enforce, or restrict broker.service.sourceRanges" }}
{{- end }}
{{- if and (ne $mode "enforce") (eq .Values.namesrv.service.type "LoadBalancer") (not .Values.namesrv.service.sourceRanges) }}
{{- fail "a LoadBalancer would publish the NameServers to anonymous clients: set auth.accessControl=enforce, or restrict namesrv.service.sourceRanges" }}
{{- end }}
{{- if and $usesCa (not (include "raftmq.tlsSecret" .)) }}
{{- fail "tls.mode=enforcing, tls.mutual and tls.clientAuth need tls.existingSecret: a Secret with tls.crt, tls.key and ca.crt" }}
{{- end }}
{{- if and $usesCa (eq $tls.mode "disabled") }}
{{- fail "tls.mutual and tls.clientAuth need tls.mode=permissive or tls.mode=enforcing" }}
{{- end }}
{{- end }}

{{/* The rest take a dict, as in _helpers.tpl. */}}

{{- define "raftmq.securityFlags" -}}
{{- $tls := .root.Values.tls }}
{{- if include "raftmq.hasWitnessKey" . }}
- --witness-key-file=/run/raftmq/witness/witness-key
{{- else }}
- --cluster-secret-file=/run/raftmq/cluster/secret
{{- end }}
{{- if eq .component "broker" }}
- --access-control={{ include "raftmq.accessControl" .root }}
{{- end }}
{{- if and .root.Values.auth.allowAnonymous (has .component (list "broker" "namesrv")) }}
- --allow-anonymous=true
{{- end }}
- --tls-mode={{ $tls.mode }}
{{- if ne $tls.metricsMode "same" }}
- --tls-metrics-mode={{ $tls.metricsMode }}
{{- end }}
{{- if include "raftmq.tlsSecret" .root }}
- --tls-cert-file=/run/raftmq/tls/tls.crt
- --tls-key-file=/run/raftmq/tls/tls.key
{{- end }}
{{- if include "raftmq.isMutual" .root }}
- --tls-outgoing=true
- --tls-cluster-ca-file=/run/raftmq/tls/ca.crt
- {{ printf "--tls-cluster-names=%s" (default (include "raftmq.endpointHost" .root) (join ";" $tls.clusterNames)) | quote }}
{{- end }}
{{- if ne $tls.clientAuth "none" }}
- --tls-client-auth={{ $tls.clientAuth }}
- --tls-client-ca-file=/run/raftmq/{{ ternary "client-ca" "tls" (ne $tls.clientCaSecret "") }}/ca.crt
{{- end }}
{{- end }}

{{/* Each volume is mounted as a directory, so that Kubernetes updates its files. */}}
{{- define "raftmq.secretVolumes" -}}
{{- $values := .root.Values }}
{{- $auth := include "raftmq.authSecret" .root }}
{{- $tls := include "raftmq.tlsSecret" .root }}
{{- if include "raftmq.hasWitnessKey" . }}
{{- $tls = and $tls (get $values.witness.tlsSecrets .group) }}
- name: witness
  secret:
    secretName: {{ get $values.witness.keySecrets .group | default (printf "%s-key" (include "raftmq.name" .)) | quote }}
    items: [{ key: witness-key, path: witness-key }]
    defaultMode: 0440
{{- else }}
- name: cluster
  secret:
    secretName: {{ default $auth $values.clusterSecret | quote }}
    items: [{ key: {{ ternary "secret" "cluster-secret" (ne $values.clusterSecret "") }}, path: secret }]
    defaultMode: 0440
{{- end }}
{{- if eq .component "broker" }}
- name: admin
  secret:
    secretName: {{ quote $auth }}
    items: [{ key: admin-password, path: password }]
{{- end }}
{{- with $tls }}
- name: tls
  secret:
    secretName: {{ quote . }}
{{- end }}
{{- with $values.tls.clientCaSecret }}
- name: client-ca
  secret:
    secretName: {{ quote . }}
    items: [{ key: ca.crt, path: ca.crt }]
{{- end }}
{{- end }}

{{/* The variables with which `raftmq` connects over mutual TLS. It takes the root. */}}
{{- define "raftmq.nodeTlsEnv" -}}
{{- if include "raftmq.isMutual" . }}
- { name: RAFTMQ_TLS_CA, value: /run/raftmq/tls/ca.crt }
- { name: RAFTMQ_TLS_CERT, value: /run/raftmq/tls/tls.crt }
- { name: RAFTMQ_TLS_KEY, value: /run/raftmq/tls/tls.key }
- { name: RAFTMQ_TLS_SERVER_NAME, value: {{ include "raftmq.endpointHost" . }} }
{{- end }}
{{- end }}

{{/*
The credentials of provisioning, backups and the mirror, as flags, mounts and volumes. These run as
a user, so that the audit log records them. The dict has root, and a prefix for the flags.
*/}}
{{- define "raftmq.tool" -}}
{{- $values := .root.Values }}
{{- $prefix := default "" .prefix }}
{{- $tools := $values.auth.tools }}
{{- $usesTls := or (include "raftmq.isMutual" .root) $tools.clientSecret }}
{{- if and (eq $values.tls.clientAuth "required") (not $tools.clientSecret) }}
{{- fail "with tls.clientAuth=required, provisioning, backups and the mirror need a client certificate: set auth.tools.clientSecret" }}
{{- end }}
args:
  - {{ printf "--%suser=%s" $prefix (default $values.auth.adminUser $tools.user) | quote }}
  - --{{ $prefix }}password-file=/run/raftmq/user/password
  {{- if $usesTls }}
  - --{{ $prefix }}tls-ca=/run/raftmq/tls/ca.crt
  - --{{ $prefix }}tls-server-name={{ include "raftmq.endpointHost" .root }}
  {{- end }}
  {{- if $tools.clientSecret }}
  - --{{ $prefix }}tls-cert=/run/raftmq/client/tls.crt
  - --{{ $prefix }}tls-key=/run/raftmq/client/tls.key
  {{- end }}
volumes:
  - name: user
    secret:
      secretName: {{ default (include "raftmq.authSecret" .root) $tools.passwordSecret | quote }}
      items: [{ key: {{ ternary "password" "admin-password" (ne $tools.passwordSecret "") }}, path: password }]
  {{- if $usesTls }}
  - name: tls
    secret:
      secretName: {{ required "auth.tools.clientSecret needs tls.existingSecret" (include "raftmq.tlsSecret" .root) | quote }}
      items: [{ key: ca.crt, path: ca.crt }]
  {{- end }}
  {{- with $tools.clientSecret }}
  - name: client
    secret: { secretName: {{ quote . }} }
  {{- end }}
{{- end }}

{{/* Mounts each volume of a list below /run/raftmq. */}}
{{- define "raftmq.mounts" -}}
{{- range . }}
- { name: {{ .name }}, mountPath: /run/raftmq/{{ .name }}, readOnly: true }
{{- end }}
{{- end }}
