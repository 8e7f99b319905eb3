{{- $brokers := dict "root" $ "component" "broker" -}}
# The endpoint for gRPC clients. Any broker behind it serves the routes.
apiVersion: v1
kind: Service
metadata: {{- include "raftmq.metadata" (merge (dict "name" .Release.Name) $brokers) | nindent 2 }}
spec:
  selector: {{- include "raftmq.labels" $brokers | nindent 4 }}
  ports:
    - { name: grpc, port: 8081 }
---
# The Jobs of the chart find all broker pods here, including those that the values no longer list.
apiVersion: v1
kind: Service
metadata: {{- include "raftmq.metadata" (merge (dict "name" (printf "%s-brokers" .Release.Name)) $brokers) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "raftmq.labels" $brokers | nindent 4 }}
  ports:
    - { name: metrics, port: 5557 }
