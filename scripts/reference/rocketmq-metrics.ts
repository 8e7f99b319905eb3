/** The metrics of Apache RocketMQ 5.5.1 that RaftMQ does not export, and why. */
export const OMITTED_METRICS: readonly (readonly [names: readonly string[], reason: string])[] = [
  [
    [
      'rocketmq_pop_buffer_scan_time_consume_milliseconds',
      'rocketmq_pop_checkpoint_buffer_size',
      'rocketmq_pop_offset_buffer_size',
    ],
    'There is no buffer of POP checkpoints: a delivery is a lease in the replicated state.',
  ],
  [
    [
      'rocketmq_pop_revive_in_message_total',
      'rocketmq_pop_revive_out_message_total',
      'rocketmq_pop_revive_retry_messages_total',
      'rocketmq_pop_revive_lag_milliseconds',
      'rocketmq_pop_revive_latency_milliseconds',
    ],
    'There is no revive topic: a message is delivered again from its own queue. `raftmq_delivery_redelivered_total` counts those deliveries.',
  ],
  [
    ['rocketmq_timer_enqueue_lag', 'rocketmq_timer_enqueue_latency_milliseconds'],
    'Delayed messages do not wait in a queue before they are scheduled: the log entry of a message also stores its timer.',
  ],
  [
    ['rocketmq_timer_dequeue_lag', 'rocketmq_timer_message_snapshot'],
    'They count messages by slot of the timer wheel, and RaftMQ has none. Use `rocketmq_timer_dequeue_latency_milliseconds` and `rocketmq_timing_messages`.',
  ],
  [
    ['rocketmq_processor_watermark'],
    'Requests do not wait in the queues of thread pools. `nodejs_eventloop_lag_seconds` shows a busy broker.',
  ],
  [['rocketmq_proxy_up'], 'There is no proxy: every broker serves gRPC. Use `raftmq_ready`.'],
];
