{{- $brokers := dict "root" $ "component" "broker" -}}
# The endpoint for clients. Any broker behind it serves the routes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "raftmq.labels" $brokers | nindent 4 }}
spec:
  selector: {{- include "raftmq.labels" $brokers | nindent 4 }}
  ports:
    - { name: grpc, port: 8081 }
