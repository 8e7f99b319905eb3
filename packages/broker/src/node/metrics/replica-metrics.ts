import { type ProbedMetric, type Sample } from '@raftmq/base';
import { type RaftProbe, type RaftStatus } from '@raftmq/raft';
import { counter, gauge, type Read } from './metric-kinds.js';
import { type MetricsSource } from './metrics-source.js';

/** Metrics of this replica's part in Raft. */
export function raftMetrics({
  raft,
  raftStatus,
  group,
  balanceTransfers,
}: MetricsSource): ProbedMetric[] {
  const labels = ['broker_group'] as const;
  const one = (read: () => number) => (): Sample[] => [
    { labels: { broker_group: group }, value: read() },
  ];
  const status = (read: (status: RaftStatus) => number): Read => one(() => read(raftStatus()));
  const seconds = (read: () => number): Read => one(() => read() / 1000);
  return [
    gauge(
      'raftmq_raft_term',
      'Term of this replica.',
      status((now) => now.term),
      labels,
    ),
    gauge(
      'raftmq_raft_role',
      '1 for the role that this replica has.',
      () => roles(group, raftStatus()),
      ['broker_group', 'role'],
    ),
    gauge(
      'raftmq_raft_leader',
      'Id of the leader, -1 = none known.',
      status((now) => now.leaderId ?? -1),
      labels,
    ),
    gauge(
      'raftmq_raft_writable',
      '1 while this replica leads and takes writes.',
      status((now) => (now.writable ? 1 : 0)),
      labels,
    ),
    gauge(
      'raftmq_raft_voters',
      'Voting replicas, according to the log of this replica.',
      status((now) => now.members.filter(({ voter }) => voter).length),
      labels,
    ),
    gauge(
      'raftmq_raft_learners',
      'Replicas that are being added, and do not vote yet.',
      status((now) => now.members.filter(({ voter }) => !voter).length),
      labels,
    ),
    gauge(
      'raftmq_raft_recovering',
      '1 while this replica has no full vote: log-unverified after a power loss or disk error with ASYNC_FLUSH, lost-disk when new.',
      () => recovering(group, raftStatus()),
      ['broker_group', 'kind'],
    ),
    gauge(
      'raftmq_raft_installed_bytes',
      'Bytes received of the snapshot that is being installed; otherwise 0.',
      status((now) => now.installedBytes ?? 0),
      labels,
    ),
    gauge(
      'raftmq_raft_first_index',
      'First entry still held.',
      status((now) => now.firstIndex),
      labels,
    ),
    gauge(
      'raftmq_raft_last_index',
      'Last entry.',
      status((now) => now.lastIndex),
      labels,
    ),
    gauge(
      'raftmq_raft_commit_index',
      'Last entry known to be committed.',
      status((now) => now.commitIndex),
      labels,
    ),
    gauge(
      'raftmq_raft_applied_index',
      'Last entry applied.',
      status((now) => now.appliedIndex),
      labels,
    ),
    gauge(
      'raftmq_raft_queued_bytes',
      'Proposals that wait to be sealed.',
      status((now) => now.queuedBytes),
      labels,
    ),
    gauge(
      'raftmq_raft_follower_lag_entries',
      'Entries that a follower lacks, as its leader sees it.',
      () => followers(group, raftStatus(), (peer, now) => now.lastIndex - peer.matchIndex),
      ['broker_group', 'peer'],
    ),
    gauge(
      'raftmq_raft_link_window_bytes',
      'Replication window to a follower, as measured by the leader.',
      () => followers(group, raftStatus(), (peer) => peer.linkWindowBytes),
      ['broker_group', 'peer'],
    ),
    counter(
      'raftmq_raft_entries_total',
      'Entries sealed as leader.',
      one(() => raft.sealedEntries),
      labels,
    ),
    counter(
      'raftmq_raft_records_total',
      'Records in those entries.',
      one(() => raft.sealedRecords),
      labels,
    ),
    counter(
      'raftmq_raft_entry_bytes_total',
      'Bytes of those entries, headers included.',
      one(() => raft.sealedBytes),
      labels,
    ),
    counter(
      'raftmq_raft_commit_seconds_total',
      'Total time from sealing an entry to responding.',
      seconds(() => raft.commitLatencySumMs),
      labels,
    ),
    counter(
      'raftmq_raft_settled_entries_total',
      'Entries counted in raftmq_raft_commit_seconds_total.',
      one(() => raft.settledEntries),
      labels,
    ),
    counter(
      'raftmq_raft_elections_won_total',
      'Times this replica became leader.',
      one(() => raft.electionsWon),
      labels,
    ),
    counter(
      'raftmq_raft_elections_by_all_total',
      'Elections won after which acknowledged messages may be missing, because too many replicas had lost power.',
      one(() => raft.electionsByAll),
      labels,
    ),
    counter(
      'raftmq_raft_early_acks_total',
      'Messages that were acknowledged before a majority had them (brokerRole ASYNC).',
      one(() => raft.earlyRecords),
      labels,
    ),
    counter(
      'raftmq_raft_early_acks_lost_total',
      'Early acknowledged messages that the next leader did not have. Excludes those of a leader that crashed.',
      one(() => raft.earlyRecordsLost),
      labels,
    ),
    counter(
      'raftmq_slave_unavailable_total',
      'Send requests to which a synchronous master responded with SLAVE_NOT_AVAILABLE.',
      one(() => raft.slaveUnavailable),
      labels,
    ),
    counter(
      'raftmq_slave_timeouts_total',
      'Log entries that the slave did not confirm within slaveTimeoutMs (FLUSH_SLAVE_TIMEOUT).',
      one(() => raft.slaveTimeouts),
      labels,
    ),
    counter(
      'raftmq_raft_campaigns_total',
      'Times this replica asked for pre-votes.',
      one(() => raft.campaigns),
      labels,
    ),
    counter(
      'raftmq_raft_leader_changes_total',
      'Changes of the known leader.',
      one(() => raft.leaderChanges),
      labels,
    ),
    counter(
      'raftmq_leader_balance_transfers_total',
      'Times this replica transferred its leadership to spread the leaders.',
      one(balanceTransfers),
      labels,
    ),
    counter(
      'raftmq_raft_stalls_total',
      'Times the event loop was blocked for longer than 0.9 s, or 0.9 times electionTimeoutMs if that is shorter.',
      one(() => raft.stalls),
      labels,
    ),
    counter(
      'raftmq_raft_rejected_total',
      'Proposals that were refused or lost, by reason.',
      () => rejected(group, raft),
      ['broker_group', 'reason'],
    ),
  ];
}

/** Metrics of the log, the state and the disk below them. */
export function storeMetrics({ log, state, disk, group }: MetricsSource): ProbedMetric[] {
  const labels = ['broker_group'] as const;
  const one = (read: () => number) => (): Sample[] => [
    { labels: { broker_group: group }, value: read() },
  ];
  const { counters } = log;
  return [
    gauge(
      'raftmq_store_log_bytes',
      'Bytes of commit log held.',
      one(() => log.endPosition - log.firstPosition),
      labels,
    ),
    gauge(
      'raftmq_store_log_held',
      '1 while old files of the log are kept for messages that wait for their next attempt.',
      one(() => (log.holdsOldFiles ? 1 : 0)),
      labels,
    ),
    gauge(
      'raftmq_store_pending_bytes',
      'Bytes that wait to be written.',
      one(() => counters.pendingBytes),
      labels,
    ),
    counter(
      'raftmq_store_appended_bytes_total',
      'Bytes appended to the commit log, headers included.',
      one(() => counters.appendedBytes),
      labels,
    ),
    counter(
      'raftmq_store_writes_total',
      'Group commits.',
      one(() => counters.batches),
      labels,
    ),
    counter(
      'raftmq_store_fsync_total',
      'Calls of fdatasync on the commit log.',
      one(() => counters.syncs),
      labels,
    ),
    counter(
      'raftmq_store_fsync_seconds_total',
      'Time spent in fdatasync on the commit log.',
      one(() => counters.syncMs / 1000),
      labels,
    ),
    counter(
      'raftmq_state_messages_total',
      'Messages applied since the start, replayed ones included.',
      one(() => state.messagesApplied),
      labels,
    ),
    counter(
      'raftmq_state_commands_total',
      'Commands applied since the start, replayed ones included.',
      one(() => state.commandsApplied),
      labels,
    ),
    counter(
      'raftmq_state_checkpoints_total',
      'Checkpoints of the state.',
      one(() => state.checkpoints),
      labels,
    ),
    counter(
      'raftmq_state_checkpoints_early_total',
      'Checkpoints triggered by the number of changed rows (setting maxCheckpointRows).',
      one(() => state.checkpointsEarly),
      labels,
    ),
    gauge(
      'raftmq_disk_used_ratio',
      'Share of the data disk that is in use.',
      () => disk.usedPercent / 100,
    ),
    gauge('raftmq_disk_free_bytes', 'Bytes free on the data disk.', () => disk.freeBytes),
    gauge('raftmq_disk_refusing', '1 while sends are refused for lack of disk space.', () =>
      disk.refusing ? 1 : 0,
    ),
  ];
}

/** Metrics of sending and delivery; they count on the leader. */
export function deliveryMetrics(source: MetricsSource): ProbedMetric[] {
  const { messaging, waitingPolls, rememberedSends, lite, group } = source;
  const labels = ['broker_group'] as const;
  const one = (read: () => number) => (): Sample[] => [
    { labels: { broker_group: group }, value: read() },
  ];
  return [
    gauge(
      'raftmq_poll_waiting',
      'Receive calls that wait for messages.',
      one(waitingPolls),
      labels,
    ),
    gauge(
      'raftmq_lite_topics',
      'Lite topics of all topics.',
      one(() => lite().topics),
      labels,
    ),
    gauge(
      'raftmq_lite_clients',
      'Clients that subscribe to lite topics.',
      one(() => lite().clients),
      labels,
    ),
    counter(
      'raftmq_send_failed_total',
      'Send calls that were not committed, or with an unknown outcome.',
      one(() => messaging.sendsFailed),
      labels,
    ),
    counter(
      'raftmq_topics_refused_total',
      'Attempts to create a topic that were rejected because of maxTopics.',
      one(() => messaging.topicsRefused),
      labels,
    ),
    counter(
      'raftmq_send_repeated_total',
      'Duplicate sends that were not stored; the producer got the original offset.',
      one(() => messaging.messagesRepeated),
      labels,
    ),
    gauge(
      'raftmq_send_remembered_ids',
      'Message ids in the deduplication window.',
      one(() => rememberedSends().count),
      labels,
    ),
    gauge(
      'raftmq_send_remembered_bytes',
      'Memory used by the deduplication window.',
      one(() => rememberedSends().sizeBytes),
      labels,
    ),
    counter(
      'raftmq_delivery_messages_total',
      'Messages delivered.',
      one(() => messaging.messagesDelivered),
      labels,
    ),
    counter(
      'raftmq_delivery_redelivered_total',
      'Messages redelivered.',
      one(() => messaging.messagesRedelivered),
      labels,
    ),
    counter(
      'raftmq_delivery_acked_total',
      'Messages acknowledged.',
      one(() => messaging.messagesAcked),
      labels,
    ),
    counter(
      'raftmq_delivery_stale_receipts_total',
      'Receipt handles refused as forged, foreign or expired.',
      one(() => messaging.staleReceipts),
      labels,
    ),
    counter(
      'raftmq_topic_trimmed_messages_total',
      'Messages that were purged, or were beyond the retention of their topic.',
      one(() => messaging.messagesTrimmed),
      labels,
    ),
    counter(
      'raftmq_delivery_dead_letters_total',
      'Messages moved to dead-letter queues.',
      one(() => messaging.deadLetters),
      labels,
    ),
    counter(
      'raftmq_dead_letters_resent_total',
      'Dead letters resent to their consumer group or topic.',
      one(() => messaging.deadLettersResent),
      labels,
    ),
    counter(
      'raftmq_messages_expired_total',
      'Messages not delivered to a group because their time to live had expired.',
      one(() => messaging.messagesExpired),
      labels,
    ),
    counter(
      'raftmq_delivery_refused_total',
      'Polls refused at a limit.',
      one(() => messaging.receivesRefused),
      labels,
    ),
    counter(
      'raftmq_pull_messages_total',
      'Messages read by pull calls, without a lease.',
      one(() => messaging.messagesPulled),
      labels,
    ),
    counter(
      'raftmq_stale_pulls_total',
      'Remoting pulls that were redirected after an offset reset, a purge or a topic deletion.',
      one(() => messaging.stalePulls),
      labels,
    ),
    counter(
      'raftmq_stale_commits_total',
      'Remoting offset commits that were ignored after an offset reset, a purge or a topic deletion.',
      one(() => messaging.staleCommits),
      labels,
    ),
    counter(
      'raftmq_pull_cursors_dropped_total',
      'Positions of remoting consumers that were not tracked or replicated, so a reset may miss them.',
      one(() => messaging.cursorsDropped),
      labels,
    ),
    counter(
      'raftmq_shared_group_changes_total',
      'Times that a gRPC consumer joined or left a group with remoting consumers.',
      one(() => messaging.sharesChanged),
      labels,
    ),
    counter(
      'raftmq_remoting_retries_received_total',
      'Retries of remoting consumers that were delivered to gRPC consumers.',
      one(() => messaging.remotingRetriesReceived),
      labels,
    ),
    counter(
      'raftmq_offset_updates_total',
      'Offsets committed by UpdateOffset.',
      one(() => messaging.offsetUpdates),
      labels,
    ),
    counter(
      'raftmq_offset_resets_total',
      'Offset resets of consumer groups.',
      one(() => messaging.offsetResets),
      labels,
    ),
    counter(
      'raftmq_delivery_renewed_total',
      'Leases renewed for live clients.',
      one(() => messaging.leasesRenewed),
      labels,
    ),
  ];
}

function roles(group: string, status: RaftStatus): Sample[] {
  return (['follower', 'pre-candidate', 'candidate', 'leader'] as const).map((role) => ({
    labels: { broker_group: group, role },
    value: status.role === role ? 1 : 0,
  }));
}

function recovering(group: string, status: RaftStatus): Sample[] {
  return (['log-unverified', 'lost-disk'] as const).map((kind) => ({
    labels: { broker_group: group, kind },
    value: status.recovery === kind ? 1 : 0,
  }));
}

function followers(
  group: string,
  status: RaftStatus,
  valueOf: (peer: RaftStatus['peers'][number], status: RaftStatus) => number,
): Sample[] {
  return status.peers.map((peer) => ({
    labels: { broker_group: group, peer: String(peer.id) },
    value: Math.max(0, valueOf(peer, status)),
  }));
}

function rejected(group: string, raft: RaftProbe): Sample[] {
  const by = {
    'not-leader': raft.rejectedNotLeader,
    overloaded: raft.rejectedOverloaded,
    'no-quorum': raft.rejectedNoQuorum,
    lost: raft.rejectedLost,
    unknown: raft.rejectedUnknown,
  };
  return Object.entries(by).map(([reason, value]) => ({
    labels: { broker_group: group, reason },
    value,
  }));
}
