{{- $monitor := .Values.monitoring.serviceMonitor }}
{{- $rule := .Values.monitoring.prometheusRule }}
{{- $part := dict "root" . "name" .Release.Name "component" "monitoring" }}
{{- if $monitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "raftmq.metadata" (merge (dict "labels" $monitor.labels) $part) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: raftmq
      app.kubernetes.io/instance: {{ quote .Release.Name }}
      raftmq-metrics: 'true'
  endpoints:
    {{- /* A witness has a certificate with a name of its own. */}}
    {{- $witnesses := list }}
    {{- if and .Values.witness.enabled .Values.tls.existingSecret (include "raftmq.metricsUseTls" .) }}
    {{- range .Values.broker.groups }}
    {{- if include "raftmq.hasWitnessKey" (merge (dict "root" $) (include "raftmq.witnessPart" . | fromJson)) }}{{ $witnesses = append $witnesses . }}{{ end }}
    {{- end }}
    {{- end }}
    {{- range $index, $item := concat (list "metrics" "mirror-metrics") $witnesses }}
    {{- $isWitness := gt $index 1 }}
    - port: {{ ternary "metrics" $item $isWitness }}
      interval: {{ $monitor.interval }}
      {{- if and (ne $index 1) (include "raftmq.metricsUseTls" $) }}
      scheme: https
      tlsConfig:
        {{- $tlsConfig := dict "serverName" (include "raftmq.endpointHost" $) "ca" (dict "secret" (dict "name" (include "raftmq.tlsSecret" $) "key" "ca.crt")) }}
        {{- $name := ternary (dict "serverName" (printf "%s.witness.raftmq.internal" $item)) dict $isWitness }}
        {{- merge $name (default $tlsConfig $monitor.tlsConfig) | toYaml | nindent 8 }}
      {{- end }}
      relabelings:
        # The alert rules expect a job name that starts with raftmq.
        - sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component]
          targetLabel: job
          replacement: raftmq-$1
        {{- if and $witnesses (ne $index 1) }}
        - sourceLabels: [__meta_kubernetes_service_label_raftmq_part]
          regex: ({{ ternary $item (join "|" $witnesses) $isWitness }})-witness
          action: {{ ternary "keep" "drop" $isWitness }}
        {{- end }}
    {{- end }}
{{- end }}
{{- if $rule.enabled }}
{{- $rules := list }}
{{- range (.Files.Get "files/alerts.yml" | fromYaml).groups }}
{{- range .rules }}
{{- if not (has .alert $rule.disabled) }}{{ $rules = append $rules . }}{{ end }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "raftmq.metadata" (merge (dict "labels" $rule.labels) $part) | nindent 2 }}
spec:
  groups:
    - name: raftmq
      rules: {{- concat $rules $rule.extraRules | toYaml | nindent 8 }}
{{- end }}
