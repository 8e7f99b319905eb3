# Conditions that need an operator. docs/operate/on-call.md has the remedy of each; alerts.test.yml tests them.
groups:
  - name: raftmq
    rules:
      - alert: RaftmqGroupNotWritable
        expr: sum by (broker_group) (raftmq_raft_writable) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Broker group {{ $labels.broker_group }} does not accept messages
          description: The group has no quorum. Run `raftmq raft status` to find the replicas that are down, and restart them.
      - alert: RaftmqNotReady
        expr: raftmq_ready == 0 or up{job=~"raftmq.*"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is not ready'
          description: One more failure may stop its broker group. The reason is at /readyz of its metrics port.
      - alert: RaftmqDiskFillsUp
        expr: raftmq_disk_used_ratio and raftmq_disk_filling == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} full
          description: Above diskRefusePercent sends are refused. "raftmq doctor" shows how to free space.
      - alert: RaftmqInodesLow
        expr: raftmq_disk_inodes_used_ratio and raftmq_disk_inodes_low == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} has used {{ $value | humanizePercentage }} of its inodes
          description: Above diskRefusePercent sends are refused. Delete small files of other programs on that file system.
      - alert: RaftmqDiskHeld
        expr: raftmq_disk_held == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Unconsumed messages keep {{ $labels.instance }} from freeing disk space
          description: '"raftmq doctor" names the topics and consumer groups. Consume or purge their messages, or enlarge the disk.'
      - alert: RaftmqTopicRefused
        expr: raftmq_disk_refused_topics > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} refuses sends to topics whose backlog fills the disk'
          description: '"raftmq doctor" names the topics and consumer groups. Consume or purge their messages, or enlarge the disk.'
      - alert: RaftmqDiskFullSoon
        expr: raftmq_disk_full_in_seconds < 24 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is full in {{ $value | humanizeDuration }}
          description: Messages arrive faster than they are consumed. "raftmq doctor" names the topic.
      - alert: RaftmqDiskFull
        expr: raftmq_disk_refusing == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is full, or has too few inodes
          description: Sends are refused. "raftmq doctor" says which it is, and how to free them.
      - alert: RaftmqDiskSlow
        expr: raftmq_disk_sync_seconds >= 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} needs {{ $value | humanizeDuration }} for a sync
          description: Check the volume for throttling and for other load, or move the replica to a faster disk.
      - alert: RaftmqDiskHanging
        expr: raftmq_disk_wait_seconds >= 5
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} has not responded for {{ $value | humanizeDuration }}
          description: The replica stores nothing, so one more failure may stop its broker group. Check the volume and the kernel log.
      - alert: RaftmqUnconsumedDeleted
        expr: increase(raftmq_disk_unconsumed_deletions_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} deletes unconsumed messages'
          description: diskRetention is "all", and the disk is nearly full. Speed up the consumers, or enlarge the disk.
      - alert: RaftmqLogDamaged
        expr: raftmq_store_log_damaged_entries > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has damaged log entries that no running replica can repair'
          description: Start the replicas that are down. "raftmq doctor" says whether an intact copy may exist.
      - alert: RaftmqSnapshotFailing
        expr: raftmq_store_snapshot_failing == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot write a snapshot of its state, so its log keeps growing'
          description: Free space on its disk, or enlarge it. "raftmq doctor" shows the cause.
      - alert: RaftmqRebuildUnfinished
        expr: raftmq_store_rebuilding == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has been rebuilding damaged data for 10 minutes'
          description: Keep the other replicas of its broker group running, and start those that are down.
      - alert: RaftmqDamageResolved
        expr: time() - (raftmq_store_last_repair_timestamp_seconds > 0) < 3600
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} had damaged files in the last hour'
          description: The damage is resolved. Check the disk, and replace it if this recurs.
      - alert: RaftmqDiskError
        expr: time() - (raftmq_store_last_error_timestamp_seconds > 0) < 3600
        labels: { severity: warning }
        annotations:
          summary: A disk operation of {{ $labels.instance }} failed in the last hour
          description: '"raftmq doctor" shows the error. Check the disk, and replace it if this recurs.'
      - alert: RaftmqMemoryShort
        expr: increase(raftmq_memory_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses sends for lack of memory'
          description: Producers have more data in flight than the broker can hold. Reduce the send rate, or give the broker more memory.
      - alert: RaftmqOverloaded
        expr: increase(raftmq_overload_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is overloaded, and refuses sends'
          description: More sends arrive than the broker can store in time. Reduce the send rate, give the leader more CPU or a faster disk, or add a broker group.
      - alert: RaftmqOneWaySendsDropped
        expr: increase(raftmq_one_way_dropped_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has dropped one-way sends, and their producers got no error'
          description: The messages were invalid, or the disk or a limit was full. Run "raftmq doctor", and send one such message synchronously to see its error.
      - alert: RaftmqLogLinesDropped
        expr: increase(raftmq_log_dropped_lines_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has dropped {{ $labels.kind }} lines for {{ $labels.output }}'
          description: The log collector does not read, or the disk of the log is full or hangs. The process itself keeps working.
      - alert: RaftmqFloatingAddress
        expr: max by (broker_group) (raftmq_floating_address_routed) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Routes do not name the floating address of {{ $labels.broker_group }}'
          description: Remoting clients would pause for up to a minute after a failure. The address has no holder, has several, or is unreachable. `raftmq doctor` shows which.
      - alert: RaftmqArchiveIncomplete
        expr: raftmq_archive_missing_files > 0 and delta(raftmq_archive_missing_bytes[10m]) >= 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} lacks archive files and does not get them'
          description: Start the other replicas, and check its free disk space. `raftmq doctor` shows the cause.
      - alert: RaftmqArchiveDamaged
        expr: raftmq_archive_damaged_files > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has damaged archive files'
          description: Start the other replicas. `raftmq doctor` says whether an intact copy exists.
      - alert: RaftmqArchiveUnderReplicated
        expr: raftmq_archive_under_replicated_files > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not get new archive files, so its log grows'
          description: Check its free disk space, and that it reaches the gRPC ports of the other replicas.
      - alert: RaftmqArchivingFails
        expr: increase(raftmq_archive_job_failures_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot write archive files'
          description: Disk space is not freed. `raftmq doctor` shows the error.
      - alert: RaftmqArchivingOverdue
        expr: raftmq_archive_overdue_seconds > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has log that should have been archived'
          description: Read the log of the leader for failed jobs. If there are none, give it more CPU or a faster disk.
      - alert: RaftmqScrubOverdue
        expr: raftmq_scrub_overdue == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not verified its stored data for a long time'
          description: Damage may go unnoticed. Run `raftmq raft scrub`; if that fails, read its log.
      - alert: RaftmqS3Failing
        expr: raftmq_s3_failing == 1 or raftmq_s3_upload_wait_seconds > 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Requests of {{ $labels.instance }} to S3 fail, or its uploads are an hour behind
          description: Disks fill, and reads of old messages may wait. Run `raftmq doctor` for the cause.
      - alert: RaftmqS3ObjectMissing
        expr: raftmq_s3_missing_objects > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not find objects of the archive in S3'
          description: Run `raftmq doctor` for the path. Check the lifecycle rules of the bucket, and put the objects back.
      - alert: RaftmqReplicaFallsBehind
        expr: max by (instance) (raftmq_raft_follower_lag_entries) > 10000 and deriv(max by (instance) (raftmq_raft_follower_lag_entries)[10m:1m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A replica falls further behind its leader {{ $labels.instance }}
          description: The replica is down or too slow.
      - alert: RaftmqFailoverAtRisk
        expr: raftmq_raft_critical_members > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Broker group {{ $labels.broker_group }} would not survive one more failure
          description: A member or a Raft connection is faulty. `raftmq doctor` names it. Stop no member until it is repaired.
      - alert: RaftmqSoleCopy
        expr: raftmq_raft_sole_copy == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Only {{ $labels.instance }} has the newest messages of its broker group
          description: Start the other replica, and keep this one and the witness running.
      - alert: RaftmqWitnessInactive
        expr: raftmq_raft_witness_inactive == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The witness of {{ $labels.instance }} does not vote
          description: The broker group stops if a replica fails. Start the witness, and read its log.
      - alert: RaftmqSharedClientId
        expr: max by (consumer_group) (raftmq_consumer_shared_client_ids) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Several members of consumer group {{ $labels.consumer_group }} use one client ID
          description: They consume the same messages. `raftmq doctor` names the ID. Give each process its own instanceName.
      - alert: RaftmqConsumerFailing
        expr: >-
          sum by (consumer_group) (increase(raftmq_consumer_failed_messages_total[1m])) >= 5
          > sum by (consumer_group) (increase(raftmq_consumer_succeeded_messages_total[1m]))
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: Most deliveries to consumer group {{ $labels.consumer_group }} fail
          description: Look for the error in the log of the consumers. `raftmq group describe GROUP` shows how many messages wait for a retry.
      - alert: RaftmqConsumerBlocked
        expr: max by (cluster, consumer_group, topic) (raftmq_consumer_blocked_seconds) > 60
        labels: { severity: warning }
        annotations:
          summary: A message has blocked consumer group {{ $labels.consumer_group }} in topic {{ $labels.topic }} for over a minute
          description: The listener fails or hangs, or the application does not commit. `raftmq group describe GROUP` names the message and the client.
      - alert: RaftmqDeadLetters
        expr: sum by (broker_group) (increase(raftmq_delivery_dead_letters_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Messages moved to a dead-letter queue in broker group {{ $labels.broker_group }}
          description: '`raftmq dlq list GROUP` shows them and says why; `raftmq dlq resend` sends them again.'
      - alert: RaftmqMetadataPending
        expr: raftmq_metadata_pending > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A change of topics or consumer groups cannot take effect at {{ $labels.instance }}
          description: Its log says why.
      - alert: RaftmqCertificateExpiring
        expr: raftmq_tls_certificate_expiry_seconds - time() < 7 * 86400 and raftmq_tls_certificate_expiry_seconds > 0
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Write the new one into the same files; it is read within 10 s.
      - alert: RaftmqCaExpiring
        expr: raftmq_tls_ca_expiry_seconds > 0 and raftmq_tls_ca_expiry_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: A CA certificate of {{ $labels.instance }} expires within 30 days
          description: Add a new CA to all nodes and clients, then reissue the certificates.
      - alert: RaftmqTlsReloadFailing
        expr: raftmq_tls_reload_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use its new TLS files'
          description: It keeps the previous ones until it restarts. Its log says what is wrong.
      - alert: RaftmqConsumerLagging
        expr: max by (cluster, consumer_group, topic) (rocketmq_consumer_lag_latency_milliseconds{is_system="false"}) > 600000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Consumer group {{ $labels.consumer_group }} is more than 10 minutes behind in topic {{ $labels.topic }}
          description: '`raftmq doctor` says whether its consumers are missing, blocked or failing. Otherwise, add consumers.'
      - alert: RaftmqTransactionsParked
        expr: sum by (broker_group) (raftmq_transaction_parked) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: No producer has resolved {{ $value }} transactions of broker group {{ $labels.broker_group }}
          description: '`raftmq transaction list --state parked` shows them.'
      - alert: RaftmqUnexpectedErrors
        expr: increase(raftmq_rpc_unexpected_errors_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Internal error at {{ $labels.instance }}
          description: Its log has the cause; please report it.
      - alert: RaftmqQuotaExceeded
        expr: sum by (kind, quota, limit) (rate(raftmq_quota_refused_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.kind }} quota {{ $labels.quota }} keeps refusing requests ({{ $labels.limit }})
          description: '`raftmq audit refusals` names the clients, and `raftmq quota list` shows the use.'
      - alert: RaftmqAuditWriteFailing
        expr: increase(raftmq_audit_write_failures_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot store audit events'
          description: Its log has the reason and the events. Check auditLogFile and the free disk space.
      - alert: RaftmqClockWrong
        expr: abs(raftmq_clock_difference_ms) > 60000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} is {{ $value | humanize }} ms off
          description: Check its time service. Once the clock is right, run raftmq cluster correct-clock.
      - alert: RaftmqDataCopy
        expr: raftmq_data_copy_suspected > 0
        labels: { severity: warning }
        annotations:
          summary: The data directory of {{ $labels.instance }} is treated as a copy
          description: It writes nothing to S3. Run raftmq doctor, which says how to detach a copy or confirm a move.
      - alert: RaftmqElectedByAll
        expr: increase(raftmq_raft_elections_by_all_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: Broker group {{ $labels.broker_group }} elected a leader after a majority lost power
          description: Acknowledged messages from just before the power loss may be missing; see docs/operate/disaster-recovery.md.
      - alert: RaftmqMirrorGap
        expr: raftmq_mirror_lost_messages > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} messages of topic {{ $labels.topic }} were deleted before the mirror copied them'
          description: The standby lacks them. To go on without them, run `raftmq mirror --accept-loss TOPIC` once.
      - alert: RaftmqMirrorProblem
        expr: raftmq_mirror_problems > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The mirror at {{ $labels.instance }} cannot keep the standby up to date
          description: Its output lists the problems.
      - alert: RaftmqMirrorLagging
        expr: raftmq_mirror_lag_messages > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The standby lacks {{ $value }} messages of topic {{ $labels.topic }}
          description: If the active cluster is lost now, these messages are lost with it.
