# promtool test rules deploy/prometheus/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: everything that can be wrong
    interval: 1m
    input_series:
      - { series: 'up{job="raftmq-broker",instance="down"}', values: 0x800 }
      - { series: 'raftmq_raft_writable{broker_group="a",instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_raft_writable{broker_group="a",instance="a-1"}', values: 0x800 }
      - { series: 'raftmq_disk_used_ratio{instance="a-0"}', values: 0.85x800 }
      - { series: 'raftmq_disk_filling{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_disk_inodes_used_ratio{instance="a-0"}', values: 0.85x800 }
      - { series: 'raftmq_disk_inodes_low{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_log_dropped_lines_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_disk_held{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_disk_refused_topics{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_disk_full_in_seconds{instance="a-0"}', values: 80000x800 }
      - { series: 'raftmq_disk_refusing{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_disk_sync_seconds{instance="a-0"}', values: 0.3x800 }
      - { series: 'raftmq_disk_wait_seconds{instance="a-0"}', values: 0+60x800 }
      - { series: 'raftmq_disk_unconsumed_deletions_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_store_log_damaged_entries{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_store_snapshot_failing{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_store_rebuilding{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_store_last_repair_timestamp_seconds{instance="a-0"}', values: 41000x800 }
      - { series: 'raftmq_store_last_error_timestamp_seconds{instance="a-0"}', values: 41000x800 }
      - { series: 'raftmq_memory_refused_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_overload_refused_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_archive_missing_files{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_archive_missing_bytes{instance="a-0"}', values: 900x800 }
      - { series: 'raftmq_archive_damaged_files{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_archive_under_replicated_files{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_archive_job_failures_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_archive_overdue_seconds{instance="a-0"}', values: 2000x800 }
      - { series: 'raftmq_scrub_overdue{instance="a-0"}', values: 1x800 }
      - {
          series: 'raftmq_raft_follower_lag_entries{instance="a-0",replica="1"}',
          values: 20000+1000x800,
        }
      - {
          series: 'raftmq_delivery_dead_letters_total{broker_group="a",instance="a-0"}',
          values: 0+1x800,
        }
      - { series: 'raftmq_metadata_pending{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_mirror_lost_messages{topic="t"}', values: 197x800 }
      - { series: 'raftmq_mirror_problems{instance="m"}', values: 1x800 }
      - { series: 'raftmq_mirror_lag_messages{topic="t"}', values: 20000x800 }
      - { series: 'raftmq_tls_certificate_expiry_seconds{instance="a-0"}', values: 60000x800 }
      - { series: 'raftmq_tls_ca_expiry_seconds{instance="a-0"}', values: 2000000x800 }
      - { series: 'raftmq_tls_reload_failing{instance="a-0"}', values: 1x800 }
      - {
          series: 'rocketmq_consumer_lag_latency_milliseconds{consumer_group="g",topic="t",is_system="false"}',
          values: 0+60000x800,
        }
      - { series: 'raftmq_transaction_parked{broker_group="a",instance="a-0"}', values: 2x800 }
      - { series: 'raftmq_rpc_unexpected_errors_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_quota_refused_total{kind="user",quota="app"}', values: 0+1x800 }
      - { series: 'raftmq_audit_write_failures_total{instance="a-0"}', values: 0+1x800 }
      - { series: 'raftmq_s3_failing{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_s3_missing_objects{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_clock_difference_ms{instance="a-0"}', values: -70000x800 }
      - { series: 'raftmq_floating_address_routed{broker_group="a",instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_floating_address_routed{broker_group="a",instance="a-1"}', values: 0x800 }
      - {
          series: 'raftmq_raft_elections_by_all_total{broker_group="a",instance="a-0"}',
          values: 0+1x800,
        }
    promql_expr_test:
      - expr: count(count by (alertname) (ALERTS{alertstate="firing"}))
        eval_time: 700m
        exp_samples: [{ value: 44 }]
  - name: a group that begins to fail most messages is reported within two minutes
    interval: 30s
    input_series:
      - series: raftmq_consumer_succeeded_messages_total{consumer_group="failing"}
        values: 0+300x10 3000x10
      - series: raftmq_consumer_failed_messages_total{consumer_group="failing"}
        values: 0x10 300+300x10
      - series: raftmq_consumer_succeeded_messages_total{consumer_group="some failures"}
        values: 0+300x20
      - series: raftmq_consumer_failed_messages_total{consumer_group="some failures"}
        values: 0+100x20
      - series: raftmq_consumer_succeeded_messages_total{consumer_group="one failure"}
        values: 0x20
      - series: raftmq_consumer_failed_messages_total{consumer_group="one failure"}
        values: 0+1x20
    promql_expr_test:
      - expr: count by (consumer_group) (ALERTS{alertname="RaftmqConsumerFailing",alertstate="firing"})
        eval_time: 7m
        exp_samples: [{ labels: '{consumer_group="failing"}', value: 1 }]
  - name: a blocked queue and a shared client ID are reported within two minutes
    interval: 30s
    input_series:
      - series: raftmq_consumer_blocked_seconds{consumer_group="blocked",topic="t"}
        values: _ 30+30x3
      - series: raftmq_consumer_blocked_seconds{consumer_group="slow",topic="t"}
        values: 20 50 20 50 20
      - series: raftmq_consumer_shared_client_ids{consumer_group="shared"}
        values: _ 1x3
      - series: raftmq_consumer_shared_client_ids{consumer_group="restarted"}
        values: 1 1 stale
    promql_expr_test:
      - expr: count by (alertname, consumer_group) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="RaftmqConsumerBlocked",consumer_group="blocked"}', value: 1 }
          - { labels: '{alertname="RaftmqSharedClientId",consumer_group="shared"}', value: 1 }
  - name: all is well
    interval: 1m
    input_series:
      - { series: 'up{job="raftmq-broker",instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_ready{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_mirror_lost_messages{topic="t"}', values: 0x800 }
      - { series: 'raftmq_mirror_problems{instance="m"}', values: 0x800 }
      - {
          series: 'rocketmq_consumer_lag_latency_milliseconds{consumer_group="g",topic="t",is_system="false"}',
          values: 30000x800,
        }
      - { series: 'raftmq_mirror_lag_messages{topic="t"}', values: 40x800 }
      - { series: 'raftmq_raft_writable{broker_group="a",instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_raft_writable{broker_group="a",instance="a-1"}', values: 0x800 }
      - { series: 'raftmq_disk_used_ratio{instance="a-0"}', values: 0.85x800 }
      - { series: 'raftmq_disk_filling{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_disk_inodes_used_ratio{instance="a-0"}', values: 0.5x800 }
      - { series: 'raftmq_disk_inodes_low{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_log_dropped_lines_total{instance="a-0"}', values: 7x800 }
      - { series: 'raftmq_disk_held{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_disk_refused_topics{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_disk_full_in_seconds{instance="a-0"}', values: Inf+0x800 }
      - { series: 'raftmq_disk_refusing{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_disk_sync_seconds{instance="a-0"}', values: 0.02x800 }
      - { series: 'raftmq_disk_wait_seconds{instance="a-0"}', values: 0.5x800 }
      - { series: 'raftmq_disk_unconsumed_deletions_total{instance="a-0"}', values: 3x800 }
      - { series: 'raftmq_store_log_damaged_entries{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_store_snapshot_failing{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_store_rebuilding{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_store_last_repair_timestamp_seconds{instance="a-0"}', values: 600x800 }
      - { series: 'raftmq_store_last_error_timestamp_seconds{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_memory_refused_total{instance="a-0"}', values: 9x800 }
      - { series: 'raftmq_overload_refused_total{instance="a-0"}', values: 9x800 }
      - { series: 'raftmq_archive_missing_files{instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_archive_missing_bytes{instance="a-0"}', values: 900-1x800 }
      - { series: 'raftmq_archive_damaged_files{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_archive_under_replicated_files{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_archive_job_failures_total{instance="a-0"}', values: 3x800 }
      - { series: 'raftmq_archive_overdue_seconds{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_scrub_overdue{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_raft_follower_lag_entries{instance="a-0",replica="1"}', values: 12x800 }
      - {
          series: 'raftmq_delivery_dead_letters_total{broker_group="a",instance="a-0"}',
          values: 7x800,
        }
      - { series: 'raftmq_tls_certificate_expiry_seconds{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_tls_ca_expiry_seconds{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_tls_reload_failing{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_quota_refused_total{kind="user",quota="app"}', values: 9x800 }
      - { series: 'raftmq_audit_write_failures_total{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_s3_failing{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_s3_missing_objects{instance="a-0"}', values: 0x800 }
      - { series: 'raftmq_clock_difference_ms{instance="a-0"}', values: 20x800 }
      - { series: 'raftmq_floating_address_routed{broker_group="a",instance="a-0"}', values: 1x800 }
      - { series: 'raftmq_floating_address_routed{broker_group="a",instance="a-1"}', values: 0x800 }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 700m
        exp_samples: []
