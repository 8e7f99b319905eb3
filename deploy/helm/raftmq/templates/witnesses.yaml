{{- define "raftmq.witnessSpec" -}}
{{- $volumes := include "raftmq.secretVolumes" . | fromYamlArray }}
{{- $settings := pick .root.Values.broker.settings "cluster" "electionTimeoutMs" "trustUnsignedBrokers" "logLevel" "logFormat" }}
{{- $id := include "raftmq.witnessId" . }}
{{ include "raftmq.nodeSpec" . }}
terminationGracePeriodSeconds: {{ add .root.Values.witness.maxStopWaitSeconds 5 }}
containers:
  - name: witness
    args:
      {{- include "raftmq.nodeArgs" (merge (dict "settings" $settings) .) | nindent 6 }}
      - --broker-group={{ .group }}
      - --node-id={{ $id }}
      # A witness with a new node ID needs an empty directory.
      - --data-dir=/var/lib/raftmq/witness-{{ $id }}
    {{- include "raftmq.probes" . | nindent 4 }}
    # Waits while a replica commits only with this witness.
    lifecycle:
      preStop:
        exec:
          command:
            - bash
            - -c
            - while exec 3<>/dev/tcp/127.0.0.1/5557 && printf 'GET /stopz HTTP/1.0\r\n\r\n' >&3 && grep -q '^HTTP/1.. 503' <&3; do sleep 1; done
    env:
      - name: RAFTMQ_MACHINE_NAME
        valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
    ports:
      - { name: raft, containerPort: 10922 }
      - { name: metrics, containerPort: 5557 }
    volumeMounts:
      - { name: data, mountPath: /var/lib/raftmq }
      {{- include "raftmq.mounts" $volumes | nindent 6 }}
volumes: {{ toJson $volumes }}
{{- end }}

{{- $broker := .Values.broker }}
{{- $witness := .Values.witness }}
{{- if ne $witness.enabled (eq (int $broker.replicas) 2) }}
{{- fail (printf "broker.replicas is %d, and witness.enabled is %t: set broker.replicas=2 together with witness.enabled=true, or use 1, 3 or 5 replicas without a witness" (int $broker.replicas) $witness.enabled) }}
{{- end }}

{{- range $group := $broker.groups }}
{{- $replicas := lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "raftmq.name" (dict "root" $ "part" $group)) }}
{{- if and $replicas (ne $witness.enabled (eq (int $replicas.spec.replicas) 2)) }}
{{- fail (printf "nothing was changed: %s was installed %s a witness, and the chart cannot change that. Keep witness.enabled and broker.replicas, or install a new release and mirror this one into it" $group (ternary "without" "with" $witness.enabled)) }}
{{- end }}

{{- if $witness.enabled }}
{{- $part := merge (dict "root" $) (include "raftmq.witnessPart" $group | fromJson) }}
{{- $name := include "raftmq.name" $part }}
{{- if has $part.part $broker.groups }}
{{- fail (printf "broker.groups has %s, which is the name of the witness of %s: rename one of these broker groups" $part.part $group) }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $size := $claim.resources.requests.storage }}
{{- if or (ne (default "" $claim.storageClassName) $witness.storage.className) (ne (include "raftmq.bytes" $size) (include "raftmq.bytes" $witness.storage.size)) }}
{{- fail (printf "nothing was changed: witness.storage cannot change. Keep size=%s and className=%q, or delete the StatefulSet %s and its volume claim while both replicas run, and repeat the upgrade" $size (default "" $claim.storageClassName) $name) }}
{{- end }}
{{- end }}
---
{{ include "raftmq.namesAndBudget" $part }}
---
{{ include "raftmq.statefulSet" $part }}
  template: {{- include "raftmq.pod" (list $part (include "raftmq.witnessSpec" $part)) | nindent 4 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $witness.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote $witness.storage.size }} }
{{- end }}
{{- end }}
