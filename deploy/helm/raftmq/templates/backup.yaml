{{- define "raftmq.backupSpec" -}}
{{- $backup := .Values.backup }}
{{- $tool := include "raftmq.tool" (dict "root" .) | fromYaml }}
{{- if not (or (hasPrefix "s3://" $backup.to) $backup.claimName $backup.extraVolumes) }}
{{- fail "backup.schedule needs a place for the backups: set backup.to to s3://BUCKET/PREFIX, or set backup.claimName" }}
{{- end }}
restartPolicy: Never
containers:
  - name: backup
    args:
      - backup
      - --namesrv={{ include "raftmq.namesrvAddr" . }}
      - {{ printf "--to=%s" (default "/backup" $backup.to) | quote }}
      - --keep={{ $backup.keep }}
      {{- concat $tool.args $backup.extraArgs | toYaml | nindent 6 }}
    {{- include "raftmq.s3" $backup.s3 | nindent 4 }}
    volumeMounts:
      {{- include "raftmq.mounts" $tool.volumes | nindent 6 }}
      {{- if $backup.claimName }}
      - { name: backup, mountPath: /backup }
      {{- end }}
volumes:
  {{- toYaml $tool.volumes | nindent 2 }}
  {{- with $backup.claimName }}
  - name: backup
    persistentVolumeClaim: { claimName: {{ quote . }} }
  {{- end }}
{{- end }}

{{- with .Values.backup.schedule }}
{{- $part := dict "root" $ "part" "backup" "component" "backup" }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "raftmq.metadata" $part | nindent 2 }}
spec:
  schedule: {{ quote . }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template: {{- include "raftmq.pod" (list $part (include "raftmq.backupSpec" $)) | nindent 8 }}
{{- end }}
