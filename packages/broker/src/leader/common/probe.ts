import { counter, counterMetrics, countersOf, withLabels, type ProbedMetric } from '@raftmq/base';
import { TopicCounts } from './topic-counts.js';

/** The counters of sending and delivery, and their metrics. */
const COUNTERS = {
  sendsFailed: [
    'raftmq_send_failed_total',
    'Send calls that were not committed, or with an unknown outcome.',
  ],
  topicsRefused: [
    'raftmq_topics_refused_total',
    'Attempts to create a topic that were rejected because of maxTopics.',
  ],
  messagesRepeated: [
    'raftmq_send_repeated_total',
    'Duplicate sends that were not stored; the producer got the original offset.',
  ],
  messagesDelivered: ['raftmq_delivery_messages_total', 'Messages delivered.'],
  messagesRedelivered: ['raftmq_delivery_redelivered_total', 'Messages redelivered.'],
  messagesDeferred: [
    'raftmq_delivery_deferred_total',
    'Messages copied to the end of a retry topic, because only another member of the consumer group subscribes to them.',
  ],
  messagesAcked: ['raftmq_delivery_acked_total', 'Messages acknowledged.'],
  staleReceipts: [
    'raftmq_delivery_stale_receipts_total',
    'Receipt handles refused as forged, foreign or expired.',
  ],
  messagesTrimmed: [
    'raftmq_topic_trimmed_messages_total',
    'Messages that were purged, or that retention deleted.',
  ],
  retriesReleased: [
    'raftmq_delivery_retries_released_total',
    'Waiting retries that "raftmq consumer retry" or the close of a lane has made due.',
  ],
  laneMessagesReturned: [
    'raftmq_lane_messages_returned_total',
    'Messages, retries and dead letters that closed lanes have given to their consumer groups.',
  ],
  laneWritesRefused: [
    'raftmq_lane_writes_refused_total',
    'Retries and dead letters of canaries that were refused, because the lane was not open or the message did not belong to it.',
  ],
  deadLettersResent: [
    'raftmq_dead_letters_resent_total',
    'Dead letters resent to their consumer group or topic.',
  ],
  deadLettersDiscarded: [
    'raftmq_dead_letters_discarded_total',
    'Dead letters discarded by an operator.',
  ],
  bodiesSkipped: [
    'raftmq_query_bodies_skipped_total',
    'Bodies that a search skipped: not JSON, above 256 KiB, or impossible to decompress.',
  ],
  messagesExpired: [
    'raftmq_messages_expired_total',
    'Messages not delivered to a group because their time to live had expired.',
  ],
  receivesRefused: ['raftmq_delivery_refused_total', 'Polls refused at a limit.'],
  messagesPulled: ['raftmq_pull_messages_total', 'Messages read by pull calls, without a lease.'],
  stalePulls: [
    'raftmq_stale_pulls_total',
    'Remoting pulls that were redirected after an offset reset, a purge or a topic deletion.',
  ],
  staleCommits: [
    'raftmq_stale_commits_total',
    'Offset commits that were ignored after an offset reset, a purge, a topic deletion or a loss of log entries.',
  ],
  lostOffsets: [
    'raftmq_lost_offsets_total',
    'Pulls and commits that were refused because their offset may be from before a promotion, a restore or another loss of log entries.',
  ],
  cursorsDropped: [
    'raftmq_pull_cursors_dropped_total',
    'Positions of pulling consumers that were evicted or not replicated. These consumers may receive messages again.',
  ],
  cursorsRefused: [
    'raftmq_pull_cursors_refused_total',
    'Requests refused because the leader tracks 200,000 positions of pulling consumers.',
  ],
  divisionsChanged: [
    'raftmq_mixed_group_changes_total',
    'Times that a gRPC consumer joined or left a group with remoting consumers.',
  ],
  remotingRetriesReceived: [
    'raftmq_remoting_retries_received_total',
    'Retries of remoting consumers that were delivered to gRPC consumers.',
  ],
  offsetUpdates: ['raftmq_offset_updates_total', 'Offset commits that were written to the log.'],
  offsetUpdatesFailed: [
    'raftmq_offset_updates_failed_total',
    'Offset commits without a waiting client whose write failed. The consumer repeats them.',
  ],
  offsetResets: ['raftmq_offset_resets_total', 'Offset resets of consumer groups.'],
  leasesRenewed: ['raftmq_delivery_renewed_total', 'Leases renewed for live clients.'],
} as const;

/** Counters of the messaging service. Metrics copy these plain fields on demand. */
export interface MessagingProbe extends Record<keyof typeof COUNTERS, number> {
  /** By original topic and consumer group. */
  readonly deadLetters: TopicCounts;
  leasesReleased: number;
  /** Deliveries whose messages were returned because the client did not get the response. */
  deliveriesAborted: number;
}

export function createMessagingProbe(): MessagingProbe {
  return {
    ...countersOf(COUNTERS),
    deadLetters: new TopicCounts(),
    leasesReleased: 0,
    deliveriesAborted: 0,
  };
}

export function probeMetrics(probe: MessagingProbe, brokerGroup: string): ProbedMetric[] {
  return withLabels({ broker_group: brokerGroup }, [
    ...counterMetrics(COUNTERS, probe),
    counter(
      'raftmq_delivery_dead_letters_total',
      'Messages moved to dead-letter queues.',
      () => probe.deadLetters.total,
    ),
  ]);
}
