{{/* The credentials of a witness (docs/internals/adr/0112-witness-key.md). Unless noted, these take the dict of a witness. */}}

{{/* The cluster secret in a Secret that you have created; empty if the chart cannot read it. It takes the root. */}}
{{- define "raftmq.ownClusterSecret" -}}
{{- $name := default .Values.auth.existingSecret .Values.clusterSecret }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- get $data (ternary "secret" "cluster-secret" (ne .Values.clusterSecret "")) | b64dec }}
{{- end }}

{{/* What `raftmq init witness` writes to witness-key. The dict also has the cluster secret as `secret`. */}}
{{- define "raftmq.witnessKey" -}}
{{- $cluster := default "DefaultCluster" .root.Values.broker.settings.cluster | toString }}
{{- $prefix := printf "witness:%s:%s:%s:" $cluster .group (include "raftmq.witnessId" .) }}
{{- range regexFindAll "\\S+" .secret -1 }}
{{- printf "%s%s\n" $prefix (print $prefix (sha256sum .) | sha256sum) }}
{{- end }}
{{- end }}

{{/* The value to set before the witness can do without the Secrets of the brokers; empty if there is none. */}}
{{- define "raftmq.witnessLacks" -}}
{{- $values := .root.Values }}
{{- if and $values.tls.existingSecret (not (get $values.witness.tlsSecrets .group)) -}}
witness.tlsSecrets.{{ .group }} to a Secret with tls.crt, tls.key and ca.crt, whose certificate has the name {{ .group }}.witness.raftmq.internal
{{- else if and (or $values.auth.existingSecret $values.clusterSecret) (not (get $values.witness.keySecrets .group)) }}
{{- if not (include "raftmq.ownClusterSecret" .root) -}}
witness.keySecrets.{{ .group }} to a Secret with witness-key, because the chart cannot read your cluster secret
{{- end }}
{{- end }}
{{- end }}

{{/*
What to do if the witness gets the Secrets of the brokers; otherwise empty. An installed witness keeps them until its replicas accept
a key: all pods of an upgrade are replaced at the same time, and a replica of an earlier version would refuse it.
*/}}
{{- define "raftmq.witnessKeepsSecret" -}}
{{- $root := .root }}
{{- $lacks := include "raftmq.witnessLacks" . }}
{{- $set := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (include "raftmq.name" .) }}
{{- $installed := dig "spec" "template" "metadata" "annotations" "raftmq-credential" "" $set }}
{{- $replicas := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (printf "%s-%s" $root.Release.Name .group) }}
{{- $isRolling := ne (dig "status" "currentRevision" "" $replicas) (dig "status" "updateRevision" "" $replicas) }}
{{- if $root.Values.witness.useClusterSecret -}}
when all pods run this version, set witness.useClusterSecret=false
{{- else if and $set (ne $installed "witness-key") (or $lacks $isRolling (not $installed)) -}}
when all pods run this version, upgrade again{{ with $lacks }}, and set {{ . }}{{ end }}
{{- else if $lacks }}
{{- fail (printf "a witness does not get the Secrets of the brokers: set %s. \"raftmq init witness\" writes these files" $lacks) }}
{{- end }}
{{- end }}

{{/* Not empty for a witness with credentials of its own. It takes any dict. */}}
{{- define "raftmq.hasWitnessKey" -}}
{{- if eq .component "witness" }}{{ if not (include "raftmq.witnessKeepsSecret" .) }}true{{ end }}{{ end }}
{{- end }}
