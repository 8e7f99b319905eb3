import {
  counter,
  gauge,
  samplesBy,
  withLabels,
  type ProbedMetric,
  type Sample,
} from '@raftmq/base';
import { type RaftDriver } from './raft-driver.js';
import { type RaftStatus } from './raft-driver-options.js';

/** The metrics of a replica's part in Raft. */
export function raftMetrics(driver: RaftDriver, brokerGroup: string): ProbedMetric[] {
  const { probe } = driver;
  const status = (): RaftStatus => driver.status();
  return withLabels({ broker_group: brokerGroup }, [
    gauge('raftmq_raft_term', 'Term of this replica.', () => status().term),
    gauge(
      'raftmq_raft_role',
      '1 for the role that this replica has.',
      () => oneOf('role', ['follower', 'pre-candidate', 'candidate', 'leader'], status().role),
      ['role'],
    ),
    gauge(
      'raftmq_raft_leader',
      'Id of the leader, -1 = none known.',
      () => status().leaderId ?? -1,
    ),
    gauge('raftmq_raft_writable', '1 while this replica leads and takes writes.', () =>
      status().writable ? 1 : 0,
    ),
    gauge(
      'raftmq_raft_voters',
      'Voting replicas, according to the log of this replica.',
      () => status().members.filter(({ voter }) => voter).length,
    ),
    gauge(
      'raftmq_raft_sole_copy',
      'With a witness: 1 on the leader while the other replica may lack acknowledged messages.',
      () => Number(status().witness?.soleId === status().id),
    ),
    counter(
      'raftmq_raft_follower_exclusions_total',
      'With a witness: times that this leader stopped waiting for an absent or slow follower.',
      () => probe.followerExclusions,
    ),
    gauge(
      'raftmq_raft_witness_inactive',
      '1 on the leader while its witness does not respond, or is not admitted yet.',
      () => Number(status().role === 'leader' && status().witness?.isActive === false),
    ),
    gauge(
      'raftmq_raft_learners',
      'Replicas that are being added, and do not vote yet.',
      () => status().members.filter(({ voter }) => !voter).length,
    ),
    gauge(
      'raftmq_raft_recovering',
      '1 while this replica has no full vote: log-unverified after a power loss or disk error with ASYNC_FLUSH, lost-disk when new.',
      () => oneOf('kind', ['log-unverified', 'lost-disk'], status().recovery),
      ['kind'],
    ),
    gauge(
      'raftmq_raft_installed_bytes',
      'Bytes received of the snapshot that is being installed; otherwise 0.',
      () => status().installedBytes ?? 0,
    ),
    gauge('raftmq_raft_first_index', 'First entry still held.', () => status().firstIndex),
    gauge('raftmq_raft_last_index', 'Last entry.', () => status().lastIndex),
    gauge(
      'raftmq_raft_commit_index',
      'Last entry known to be committed.',
      () => status().commitIndex,
    ),
    gauge('raftmq_raft_applied_index', 'Last entry applied.', () => status().appliedIndex),
    gauge(
      'raftmq_raft_queued_bytes',
      'Proposals that wait to be sealed.',
      () => status().queuedBytes,
    ),
    gauge(
      'raftmq_raft_follower_lag_entries',
      'Entries that a follower lacks, as its leader sees it.',
      () => followers(status(), (peer, now) => now.lastIndex - peer.matchIndex),
      ['peer'],
    ),
    gauge(
      'raftmq_raft_link_window_bytes',
      'Replication window to a follower, as measured by the leader.',
      () => followers(status(), (peer) => peer.linkWindowBytes),
      ['peer'],
    ),
    counter('raftmq_raft_entries_total', 'Entries sealed as leader.', () => probe.sealedEntries),
    counter('raftmq_raft_records_total', 'Records in those entries.', () => probe.sealedRecords),
    counter(
      'raftmq_raft_entry_bytes_total',
      'Bytes of those entries, headers included.',
      () => probe.sealedBytes,
    ),
    counter(
      'raftmq_raft_commit_seconds_total',
      'Total time from sealing an entry to responding.',
      () => probe.commitLatencySumMs / 1000,
    ),
    counter(
      'raftmq_raft_settled_entries_total',
      'Entries counted in raftmq_raft_commit_seconds_total.',
      () => probe.settledEntries,
    ),
    counter(
      'raftmq_raft_elections_won_total',
      'Times this replica became leader.',
      () => probe.electionsWon,
    ),
    counter(
      'raftmq_raft_elections_by_all_total',
      'Elections won after which acknowledged messages may be missing, because too many replicas had lost power.',
      () => probe.electionsByAll,
    ),
    counter(
      'raftmq_raft_early_acks_total',
      'Messages that were acknowledged before a majority had them (brokerRole ASYNC).',
      () => probe.earlyRecords,
    ),
    counter(
      'raftmq_raft_early_acks_lost_total',
      'Early acknowledged messages that the next leader did not have. Excludes those of a leader that crashed.',
      () => probe.earlyRecordsLost,
    ),
    counter(
      'raftmq_slave_unavailable_total',
      'Send requests to which a synchronous master responded with SLAVE_NOT_AVAILABLE.',
      () => probe.slaveUnavailable,
    ),
    counter(
      'raftmq_slave_timeouts_total',
      'Log entries that the slave did not confirm within slaveTimeoutMs (FLUSH_SLAVE_TIMEOUT).',
      () => probe.slaveTimeouts,
    ),
    counter(
      'raftmq_raft_campaigns_total',
      'Times this replica asked for pre-votes.',
      () => probe.campaigns,
    ),
    counter(
      'raftmq_raft_leader_changes_total',
      'Changes of the known leader.',
      () => probe.leaderChanges,
    ),
    counter(
      'raftmq_raft_slow_disk_transfers_total',
      'Leadership transfers that this replica started because its disk hung or was far slower than those of its followers.',
      () => probe.slowDiskTransfers,
    ),
    counter(
      'raftmq_raft_stalls_total',
      'Times the event loop was blocked for longer than 0.9 s, or 0.9 times electionTimeoutMs if that is shorter.',
      () => probe.stalls,
    ),
    counter(
      'raftmq_raft_rejected_total',
      'Proposals that were refused or lost, by reason.',
      () =>
        samplesBy(
          'reason',
          Object.entries({
            'not-leader': probe.rejectedNotLeader,
            overloaded: probe.rejectedOverloaded,
            'no-quorum': probe.rejectedNoQuorum,
            lost: probe.rejectedLost,
            unknown: probe.rejectedUnknown,
          }),
        ),
      ['reason'],
    ),
  ]);
}

/** 1 for the current value of the label, and 0 for the others. */
function oneOf<T extends string>(
  label: string,
  values: readonly NoInfer<T>[],
  current: T,
): Sample[] {
  return values.map((value) => ({ labels: { [label]: value }, value: Number(value === current) }));
}

function followers(
  status: RaftStatus,
  valueOf: (peer: RaftStatus['peers'][number], status: RaftStatus) => number,
): Sample[] {
  return status.peers.map((peer) => ({
    labels: { peer: String(peer.id) },
    value: Math.max(0, valueOf(peer, status)),
  }));
}
