{{- define "raftmq.consoleSpec" -}}
{{- $console := .Values.console }}
{{- $name := include "raftmq.name" (dict "root" . "part" "console") }}
{{- $usesTls := or (include "raftmq.isMutual" .) $console.clientSecret }}
{{- $ownHosts := list $name (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s.svc" $name .Release.Namespace) (printf "%s.%s" $name (include "raftmq.domain" .)) }}
annotations: { prometheus.io/scrape: 'true', prometheus.io/port: '8080' }
containers:
  - name: console
    args:
      - console
      - --host=0.0.0.0
      - {{ printf "--namesrv=%s" (include "raftmq.namesrvAddr" .) | quote }}
      {{- range concat $ownHosts $console.allowedHosts }}
      - {{ printf "--allowed-host=%s" . | quote }}
      {{- end }}
      {{- range $console.trustedProxies }}
      - {{ printf "--trusted-proxy=%s" . | quote }}
      {{- end }}
      {{- with $console.pathPrefix }}
      - {{ printf "--path-prefix=%s" . | quote }}
      {{- end }}
      {{- if $console.readOnly }}
      - --read-only
      {{- end }}
      {{- if .Values.auth.allowAnonymous }}
      - --allow-anonymous
      {{- end }}
      {{- if $usesTls }}
      - --tls-ca=/run/raftmq/tls/ca.crt
      - --tls-server-name={{ include "raftmq.endpointHost" . }}
      {{- end }}
      {{- if $console.clientSecret }}
      - --tls-cert=/run/raftmq/client/tls.crt
      - --tls-key=/run/raftmq/client/tls.key
      {{- end }}
    ports:
      - { name: http, containerPort: 8080 }
    livenessProbe:
      httpGet: { port: 8080, path: /healthz }
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
    readinessProbe:
      httpGet: { port: 8080, path: /healthz }
      periodSeconds: 2
      timeoutSeconds: 2
{{- if $usesTls }}
    volumeMounts:
      - { name: tls, mountPath: /run/raftmq/tls, readOnly: true }
      {{- if $console.clientSecret }}
      - { name: client, mountPath: /run/raftmq/client, readOnly: true }
      {{- end }}
volumes:
  # Only the CA: with the key of the nodes, the console could impersonate a broker.
  - name: tls
    secret:
      secretName: {{ required "console.clientSecret needs tls.existingSecret" (include "raftmq.tlsSecret" .) | quote }}
      items: [{ key: ca.crt, path: ca.crt }]
  {{- with $console.clientSecret }}
  - name: client
    secret: { secretName: {{ quote . }} }
  {{- end }}
{{- end }}
{{- end }}

{{- if include "raftmq.hasConsole" . }}
{{- $part := dict "root" $ "part" "console" "component" "console" }}
---
apiVersion: v1
kind: Service
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
spec:
  selector: {{- include "raftmq.labels" $part | nindent 4 }}
  ports:
    - { name: http, port: 8080 }
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
spec:
  # Sessions are in the memory of one process.
  replicas: 1
  selector:
    matchLabels: {{- include "raftmq.labels" $part | nindent 6 }}
  template: {{- include "raftmq.pod" (list $part (include "raftmq.consoleSpec" .)) | nindent 4 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "raftmq.labels" $part | nindent 6 }}
  policyTypes: [Ingress]
  {{- /* An empty list of peers would admit everybody. Without a login, monitoring must not reach the API. */}}
  {{- $monitoring := ternary (default list .Values.networkPolicy.monitoring) list (eq (include "raftmq.accessControl" .) "enforce") }}
  {{- with concat (default list .Values.networkPolicy.clients) $monitoring | uniq }}
  ingress:
    - ports: [{ port: 8080 }]
      from: {{- toYaml . | nindent 8 }}
  {{- end }}
{{- end }}
{{- end }}
