import { formatDuration } from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type RaftStatus, type RepairStatus, type SlowFollower } from '@raftmq/raft';
import { diskFindings, diskRemedy, latencyFindings, type DiskVitals } from './disk-findings.js';
import { type DiskLatency } from './disk-latency.js';
import { type UnreadyReason } from './readiness.js';

/** The health indicators of one replica. */
export interface Vitals {
  readonly unready: readonly UnreadyReason[];
  readonly raft: Pick<RaftStatus, 'writable' | 'commitIndex' | 'peers'> &
    Partial<
      Pick<
        RaftStatus,
        | 'id'
        | 'slaveId'
        | 'slaveMode'
        | 'confirmsAlone'
        | 'peersConnected'
        | 'repair'
        | 'slowFollower'
      >
    >;
  /** Why the replica does not take its part in a master-slave pair. */
  readonly pairObstacle?: string | null;
  /** Where this replica has set aside data that its broker group lost. */
  readonly supersededDirectories?: readonly string[];
  /** See `ArchiveSync.replacesDamagedLog`. */
  readonly replacesDamagedLog?: boolean;
  readonly monotonicMs: number;
  readonly settings: {
    readonly brokerGroup: string;
    readonly diskWarnPercent: number;
    readonly maxReadyLagEntries: number;
  };
  readonly diskUsedPercent: number;
  readonly disk?: DiskVitals;
  readonly diskLatency: Pick<DiskLatency, 'syncMs' | 'waitMs'>;
  readonly refusedForMemory: boolean;
  /** Sends were refused in the last minute because they would have waited too long. */
  readonly isOverloaded: boolean;
  /** See `EventLoopLoad`. */
  readonly lacksCpu: boolean;
  /** The time until the node's certificate expires, and until one of its CAs does. */
  readonly certificateLeftMs: number;
  readonly caLeftMs: number;
  /** Why the TLS files on disk are not in use. */
  readonly tlsReloadFailure: string | null;
  readonly clockDifferenceMs: number;
  /** NameServers at which the replica is not registered. */
  readonly unregistered: readonly string[];
  /** Topics that have no route because of a NameServer's `maxTopics`. */
  readonly omittedTopics: number;
  /** Describes the limit on topics if it has stopped automatic creation. */
  readonly topicLimit: string | null;
  /** The time since the last complete scrub, if the next one is overdue. */
  readonly overdueScrubAgeMs: number | null;
  readonly parkedTransactions: number;
  readonly refusesTransactions?: boolean;
}

const DAY_MS = 86_400_000;
const CERTIFICATE_LEFT_MIN_MS = 7 * DAY_MS;
const CA_LEFT_MIN_MS = 30 * DAY_MS;
const CLOCK_DIFFERENCE_MAX_MS = 60_000;
const FOLLOWER_SILENCE_MAX_MS = 3_000;

const FEWER_TOPICS =
  'delete unused topics and consumer groups, or raise maxTopics on the NameServers and brokers';
const ADD_SLAVE = 'start its slave, or restart this broker with brokerRole ASYNC_MASTER';
const WAIT = 'wait, and stop no other replica meanwhile';
const REMEDIES: Partial<Record<UnreadyReason['reason'], string>> = {
  joining:
    'start the other broker groups; if they are permanently lost, start it with --join-alone true',
  behind: 'give it more CPU or a faster disk',
};

/** What is wrong, and what to do about it. */
export function* findings(vitals: Vitals): Iterable<HealthFinding> {
  const { repair = null } = vitals.raft;
  if (repair !== null) {
    const isArchived = repair.isArchived || vitals.replacesDamagedLog === true;
    yield ofDamagedLog({ ...repair, isArchived }, vitals.settings.brokerGroup);
  }
  // The replica has no leader and catches up with none until its log is repaired.
  if (repair?.isBlocking === true) {
    yield* ofMachine(vitals);
    return;
  }
  yield* ofPair(vitals);
  const { id, slaveId = null } = vitals.raft;
  const hasPairFinding = slaveId === id || (vitals.pairObstacle ?? null) !== null;
  for (const { reason, detail, remedy: advice } of vitals.unready) {
    // The findings about the log and the archive say what is missing.
    if (reason === 'incomplete') continue;
    // It comes with `no-leader`, which has the remedy, unless it only concerns the floating address.
    if (reason === 'isolated') continue;
    // The usual remedies are for elections. `master-down` and `pair-blocked` describe a pair.
    if (
      hasPairFinding &&
      (reason === 'no-leader' || reason === 'catching-up') &&
      isLeaderless(vitals)
    )
      continue;
    yield reason === 'disk-full'
      ? finding(reason, {}, detail, diskRemedy(vitals.disk, true), vitals.raft.writable)
      : finding(reason, {}, detail, advice ?? REMEDIES[reason] ?? WAIT);
  }
  yield* ofMachine(vitals);
  if (!vitals.raft.writable) return;
  yield* ofLeader(vitals);
  if (vitals.omittedTopics > 0)
    yield finding(
      'routes-omitted',
      { topics: vitals.omittedTopics },
      `${vitals.omittedTopics} topics have no route because of maxTopics of a NameServer`,
      FEWER_TOPICS,
      true,
    );
  if (vitals.topicLimit !== null) yield finding('topic-limit', {}, vitals.topicLimit, FEWER_TOPICS);
}

function ofDamagedLog(
  { damage, isBlocking, isArchived, silentPeers }: RepairStatus,
  brokerGroup: string,
): HealthFinding {
  const count = damage.reduce((sum, range) => sum + range.throughIndex - range.fromIndex + 1, 0);
  const values = { count, fromIndex: damage[0]?.fromIndex ?? 0 };
  const entries =
    count === 1
      ? `log entry ${values.fromIndex} is`
      : `${count} log entries from index ${values.fromIndex} on are`;
  const effect = isBlocking ? '; the replica takes no part in its broker group meanwhile' : '';
  if (silentPeers?.length === 0 && !isArchived)
    return finding(
      'log-lost',
      values,
      `${entries} damaged, and no replica has an intact copy${effect}`,
      `run "raftmq raft accept-loss ${brokerGroup}" to see which messages are lost, and to continue without them`,
      true,
    );
  return finding(
    'log-damaged',
    values,
    `${entries} damaged and not repaired yet${effect}`,
    silentPeers === null || isArchived
      ? WAIT
      : `start or reconnect replica ${silentPeers.join(', ')}, which may have an intact copy`,
  );
}

function isLeaderless({ unready }: Vitals): boolean {
  return unready.some(({ reason }) => reason === 'no-leader');
}

function* ofPair(vitals: Vitals): Iterable<HealthFinding> {
  const { raft, pairObstacle: reason = null, supersededDirectories = [] } = vitals;
  if (reason !== null)
    yield finding('pair-blocked', { reason }, reason, 'see the guide to master-slave pairs');
  const slave = raft.peers.find(({ id }) => id === raft.slaveId);
  const hasSlave =
    slave?.recovery === 'none' &&
    !raft.slowFollower &&
    raft.peersConnected?.includes(slave.id) === true;
  if (raft.confirmsAlone === true)
    yield finding(
      'master-alone',
      {},
      'this synchronous master has never had a slave, so it has the only copy of the messages that it confirms',
      ADD_SLAVE,
    );
  else if (raft.writable && raft.slaveMode === 'sync' && !hasSlave)
    yield finding(
      'slave-missing',
      {},
      'this synchronous master has no slave that is connected and up to date, so sends get SLAVE_NOT_AVAILABLE',
      ADD_SLAVE,
      true,
    );
  for (const directory of supersededDirectories)
    yield finding(
      'superseded-data',
      { directory },
      `its broker group has continued without the end of its log, and its earlier data is kept in ${directory}`,
      'delete that directory when no archive file is reported as missing, and you no longer need the messages that only this replica had',
    );
}

function* ofTls({
  certificateLeftMs,
  caLeftMs,
  tlsReloadFailure,
}: Vitals): Iterable<HealthFinding> {
  const days = (leftMs: number): number => Math.max(0, Math.ceil(leftMs / DAY_MS));
  const when = (leftMs: number): string =>
    leftMs <= 0 ? 'has expired' : `expires within ${days(leftMs)} days`;
  if (certificateLeftMs < CERTIFICATE_LEFT_MIN_MS)
    yield finding(
      'certificate',
      { daysLeft: days(certificateLeftMs) },
      `its certificate ${when(certificateLeftMs)}`,
      'write a new one into tlsCertFile and tlsKeyFile',
      certificateLeftMs <= 0,
    );
  if (caLeftMs < CA_LEFT_MIN_MS)
    yield finding(
      'certificate-authority',
      { daysLeft: days(caLeftMs) },
      `the certificate of one of its CAs ${when(caLeftMs)}`,
      'add a new CA to tlsClusterCaFile, tlsClientCaFile and all clients, then reissue the certificates',
      caLeftMs <= 0,
    );
  if (tlsReloadFailure !== null)
    yield finding(
      'tls-files',
      { reason: tlsReloadFailure },
      `it keeps its previous TLS files, because ${tlsReloadFailure}`,
      'correct the files before it restarts',
    );
}

function* ofMachine(vitals: Vitals): Iterable<HealthFinding> {
  const { diskUsedPercent, clockDifferenceMs, unregistered } = vitals;
  const usedPercent = Math.floor(diskUsedPercent);
  const isFull = vitals.unready.some(({ reason }) => reason === 'disk-full');
  if (vitals.disk !== undefined) yield* diskFindings(vitals.disk, isFull);
  if (diskUsedPercent >= vitals.settings.diskWarnPercent && !isFull)
    yield finding(
      'disk-filling',
      { usedPercent },
      `the disk is ${usedPercent} % full`,
      diskRemedy(vitals.disk),
    );
  const { syncMs, waitMs } = vitals.diskLatency;
  // The completion of a sync waits for the event loop.
  yield* latencyFindings({ syncMs: vitals.lacksCpu ? 0 : syncMs, waitMs }, vitals.raft.writable);
  const { slowFollower = null } = vitals.raft;
  if (vitals.isOverloaded)
    yield finding(
      'overload',
      {},
      'sends were refused in the last minute, because more arrive than it can store in time',
      slowFollower === null
        ? 'reduce the send rate, give the leader more CPU or a faster disk, or add a broker group'
        : ofSlowFollower(slowFollower).remedy,
      true,
    );
  if (vitals.refusedForMemory)
    yield finding(
      'memory',
      {},
      'sends were refused for lack of memory in the last minute',
      'give it more memory, or reduce the send rate',
      true,
    );
  if (vitals.overdueScrubAgeMs !== null) {
    const age = formatDuration(vitals.overdueScrubAgeMs);
    yield finding(
      'scrub-overdue',
      { age },
      `its stored data has not been verified completely for ${age}`,
      'run "raftmq raft scrub"; if that fails, read its log',
    );
  }
  yield* ofTls(vitals);
  const differenceSeconds = Math.round(Math.abs(clockDifferenceMs) / 1000);
  if (Math.abs(clockDifferenceMs) > CLOCK_DIFFERENCE_MAX_MS)
    yield finding(
      'clock',
      { differenceSeconds },
      `its clock and the time of its group are ${differenceSeconds} s apart`,
      'synchronize the clocks of the machines, for example with NTP; if this remains, run "raftmq cluster correct-clock"',
    );
  if (unregistered.length > 0)
    yield finding(
      'nameserver',
      { addresses: unregistered.join(', ') },
      `not registered at NameServer ${unregistered.join(', ')}`,
      "start that NameServer, or correct namesrvAddr; the broker's log has the reason",
    );
}

function ofSlowFollower({ id: nodeId, cause }: SlowFollower): HealthFinding {
  if (cause === 'leader-network')
    return finding(
      'leader-network-poor',
      { nodeId },
      `the responses of both replica ${nodeId} and the witness are late, so the network of this leader probably loses packets`,
      'check the network of this replica, and then that of the other two members',
    );
  if (cause === 'disk')
    return finding(
      'follower-disk-slow',
      { nodeId },
      `replica ${nodeId} does not keep up with its leader: it receives entries, but its disk stores them late`,
      `repair or replace the disk of replica ${nodeId}`,
    );
  return finding(
    'follower-network-slow',
    { nodeId },
    `replica ${nodeId} does not keep up with its leader: entries reach it late`,
    `check the bandwidth and the packet loss of the network of replica ${nodeId}, and its CPU`,
  );
}

function* ofLeader(vitals: Vitals): Iterable<HealthFinding> {
  const { raft, parkedTransactions } = vitals;
  for (const { id, contactMs, matchIndex } of raft.peers) {
    const lag = raft.commitIndex - matchIndex;
    if (vitals.monotonicMs - contactMs > FOLLOWER_SILENCE_MAX_MS)
      yield finding(
        'follower-silent',
        { nodeId: id },
        `no contact with replica ${id}`,
        'check that replica and the network path to its Raft port',
      );
    else if (raft.slowFollower?.id === id) yield ofSlowFollower(raft.slowFollower);
    else if (lag > vitals.settings.maxReadyLagEntries)
      yield finding(
        'follower-behind',
        { nodeId: id, lagEntries: lag },
        `replica ${id} lacks ${lag} entries`,
        'if the lag grows, check its disk and its network',
      );
  }
  if (parkedTransactions > 0)
    yield finding(
      'transactions-parked',
      { count: parkedTransactions },
      `transactions that no producer decides: ${parkedTransactions}${vitals.refusesTransactions === true ? '; new transactions are refused (setting maxParkedTransactions)' : ''}`,
      'see "raftmq transaction list --state parked", then commit, rollback or resume them',
    );
}
