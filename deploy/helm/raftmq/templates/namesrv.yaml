{{- $part := dict "root" $ "part" "namesrv" "component" "namesrv" -}}
{{ include "raftmq.namesAndBudget" $part }}
---
{{ include "raftmq.statefulSet" $part }}
      terminationGracePeriodSeconds: 30
      containers:
        - name: namesrv
          {{- include "raftmq.container" $part | nindent 10 }}
          ports:
            - { name: grpc, containerPort: 9876 }
            - { name: metrics, containerPort: 5557 }
          volumeMounts:
            {{- include "raftmq.secretMounts" $part | trim | nindent 12 }}
      volumes:
        {{- include "raftmq.secretVolumes" $part | trim | nindent 8 }}
