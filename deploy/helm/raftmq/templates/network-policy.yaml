{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $release := dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "raftmq" "app.kubernetes.io/instance" .Release.Name)) }}
{{- range $name := prepend .Values.broker.groups "namesrv" }}
{{- $isBroker := ne $name "namesrv" }}
{{- $part := dict "root" $ "part" $name "component" (ternary "broker" "namesrv" $isBroker) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "raftmq.labels" $part | nindent 6 }}
  policyTypes: [Ingress]
  {{- $ports := ternary "[{ port: 8081 }, { port: 10909 }, { port: 10911 }]" "[{ port: 9876 }]" $isBroker }}
  ingress:
    - ports: {{ $ports }}
      from: {{- prepend (default list $policy.clients) $release | toYaml | nindent 8 }}
    - ports: [{ port: 5557 }]
      from: {{- prepend (default list $policy.monitoring) $release | toYaml | nindent 8 }}
    {{- if $isBroker }}
    - ports: [{ port: 10912 }]
      from:
        - podSelector: {{- include "raftmq.memberSelector" $part | nindent 12 }}
    {{- end }}
    {{- if eq (get $.Values $part.component).service.type "LoadBalancer" }}
    # Nodes rewrite the source address, so the Service's loadBalancerSourceRanges restrict these clients.
    - ports: {{ $ports }}
    {{- end }}
{{- if and $isBroker $.Values.witness.enabled }}
{{- $witness := merge (dict "root" $) (include "raftmq.witnessPart" $name | fromJson) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "raftmq.metadata" $witness | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "raftmq.labels" $witness | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 5557 }]
      from: {{- prepend (default list $policy.monitoring) $release | toYaml | nindent 8 }}
    - ports: [{ port: 10922 }]
      from:
        - podSelector:
            matchLabels: {{- include "raftmq.labels" $part | nindent 14 }}
{{- end }}
{{- end }}
{{- end }}
