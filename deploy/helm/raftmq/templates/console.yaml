{{- if include "raftmq.hasConsole" . }}
{{- $console := .Values.console }}
{{- $part := dict "root" $ "part" "console" "component" "console" }}
{{- $name := include "raftmq.name" $part }}
{{- $usesTls := or (include "raftmq.isMutual" .) $console.clientSecret }}
{{- $namesrvs := list }}
{{- range until (int .Values.namesrv.replicas) }}
{{- $host := printf (include "raftmq.hostFormat" (dict "root" $ "part" "namesrv")) . }}
{{- $namesrvs = append $namesrvs (printf "%s:9876" $host) }}
{{- end }}
{{- $ownHosts := list $name (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s.svc" $name .Release.Namespace) (printf "%s.%s" $name (include "raftmq.domain" .)) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "raftmq.labels" $part | nindent 4 }}
spec:
  selector: {{- include "raftmq.labels" $part | nindent 4 }}
  ports:
    - { name: http, port: 8080 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "raftmq.labels" $part | nindent 4 }}
spec:
  # Sessions are in the memory of one process.
  replicas: 1
  selector:
    matchLabels: {{- include "raftmq.labels" $part | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftmq.labels" $part | nindent 8 }}
      {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" }}
      annotations: {{- mergeOverwrite $scrape $console.podAnnotations | toYaml | nindent 8 }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      dnsConfig:
        options: [{ name: ndots, value: '2' }]
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with get $console $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      containers:
        - name: console
          image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - console
            - --host=0.0.0.0
            - {{ printf "--namesrv=%s" (join ";" $namesrvs) | quote }}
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
          resources: {{- toYaml $console.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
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
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "raftmq.labels" $part | nindent 4 }}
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
