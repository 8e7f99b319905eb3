import { bytes, count, MqError, ms, type SettingsOf, type SettingsTable } from '@raftmq/base';

const KiB = 1024;
const MiB = 1024 * KiB;

/**
 * The settings of the Raft core and their defaults. Times refer to the monotonic clock that the
 * driver passes to `step`. Deadlines are checked only during a step, so a late tick delays them.
 */
export const raftCoreSettings = {
  minElectionTimeoutMs: ms({
    default: 1000,
    min: 10,
    max: 60_000,
    scope: 'cluster',
    doc:
      'Minimum election timeout: the time without leader contact before a follower starts ' +
      'a pre-vote. Vote requests are ignored for this long after leader contact.',
  }),
  maxElectionTimeoutMs: ms({
    default: 2000,
    min: 10,
    max: 120_000,
    scope: 'cluster',
    doc: 'Maximum election timeout. A value close to minElectionTimeoutMs causes split votes.',
  }),
  minFirstElectionTimeoutMs: ms({
    default: 150,
    min: 0,
    max: 60_000,
    doc:
      'Minimum election timeout right after startup. Pre-vote prevents it from disrupting ' +
      'an existing leader.',
  }),
  maxFirstElectionTimeoutMs: ms({
    default: 450,
    min: 0,
    max: 60_000,
    doc:
      'Maximum election timeout right after startup, and for an election after the ' +
      'connection to the leader broke.',
  }),
  startWindowMs: ms({
    default: 3000,
    min: 0,
    max: 60_000,
    doc: 'How long after startup a replica without a leader uses the first election timeouts.',
  }),
  heartbeatIntervalMs: ms({
    default: 200,
    min: 1,
    max: 10_000,
    scope: 'cluster',
    doc: 'Interval between heartbeats from the leader to each follower.',
  }),
  leaseMs: ms({
    default: 900,
    min: 5,
    max: 60_000,
    scope: 'cluster',
    doc:
      'Leader lease (check quorum): a leader steps down if no majority has responded for ' +
      'this long. Must be below minElectionTimeoutMs.',
  }),
  maxPeerLostJitterMs: ms({
    default: 50,
    min: 0,
    max: 10_000,
    doc:
      'Maximum random delay before a follower starts a pre-vote after its connection to ' +
      'the leader broke. 0 causes split votes.',
  }),
  minPreVoteRetryMs: ms({
    default: 50,
    min: 1,
    max: 10_000,
    doc: 'Minimum delay between pre-votes after the connection to the leader broke.',
  }),
  maxPreVoteRetryMs: ms({
    default: 100,
    min: 1,
    max: 10_000,
    doc: 'Maximum delay between pre-votes after the connection to the leader broke.',
  }),
  preVoteRetryWindowMs: ms({
    default: 1500,
    min: 0,
    max: 60_000,
    doc:
      'How long fast pre-vote retries continue before the normal election timeout applies ' +
      'again.',
  }),
  maxInflightAppends: count({
    default: 256,
    min: 1,
    max: 65_536,
    doc:
      'Maximum append requests in flight to one follower. At the limit, the follower ' +
      'receives only heartbeats.',
  }),
  maxInflightBytes: bytes({
    default: 16 * MiB,
    min: 1,
    max: 1024 * MiB,
    doc:
      'Maximum entry bytes in flight to one follower, exceeded by at most one request. ' +
      'Bounds the memory used for a hung follower.',
  }),
  minInflightBytes: bytes({
    default: 64 * KiB,
    min: 4,
    max: 1024 * MiB,
    doc:
      'Entry bytes that may always be in transit to one follower. The window grows to what ' +
      'the link delivers in a quarter of leaseMs, up to maxInflightBytes.',
  }),
  maxAppendBytes: bytes({
    default: 1 * MiB,
    min: 1,
    max: 64 * MiB,
    doc: 'Maximum entry bytes in one append request. A larger entry is sent alone.',
  }),
  maxReplicationDelayMs: ms({
    default: 50,
    min: 0,
    max: 100,
    doc:
      'How long the leader may collect entries for a follower that the majority does not ' +
      'need, which saves CPU time. 0 sends every entry to all followers at once.',
  }),
  maxUncommittedBytes: bytes({
    default: 64 * MiB,
    min: 1,
    max: 1024 * MiB,
    doc:
      'Maximum uncommitted bytes in the current term. At the limit, the leader appends no ' +
      'more proposals.',
  }),
  maxPendingReads: count({
    default: 10_000,
    min: 1,
    max: 1_000_000,
    doc: 'Maximum reads waiting for a ReadIndex round. Further reads are rejected immediately.',
  }),
} as const satisfies SettingsTable;

/** The settings as values. Every field is required, so defaults exist only in the table. */
export type RaftCoreConfig = SettingsOf<typeof raftCoreSettings>;

/** Returns the defaults, overridden by `changes`. */
export function raftCoreConfig(changes: Partial<RaftCoreConfig> = {}): RaftCoreConfig {
  const values: Record<string, number> = {};
  for (const [name, entry] of Object.entries(raftCoreSettings)) values[name] = entry.default;
  return { ...(values as RaftCoreConfig), ...changes };
}

/**
 * Validates the constraints between settings.
 * @throws MqError CONFIG_INVALID naming the two settings that conflict
 */
export function checkRaftCoreConfig(config: RaftCoreConfig): void {
  const ordered: readonly (readonly [keyof RaftCoreConfig, keyof RaftCoreConfig])[] = [
    ['minElectionTimeoutMs', 'maxElectionTimeoutMs'],
    ['minFirstElectionTimeoutMs', 'maxFirstElectionTimeoutMs'],
    ['minPreVoteRetryMs', 'maxPreVoteRetryMs'],
    ['maxAppendBytes', 'maxInflightBytes'],
  ];
  for (const [low, high] of ordered) {
    if (config[low] > config[high]) {
      throw new MqError(
        'CONFIG_INVALID',
        `${low} is ${config[low]}, above ${high} (${config[high]}): lower the first or raise the second`,
      );
    }
  }
  if (config.leaseMs >= config.minElectionTimeoutMs) {
    throw new MqError(
      'CONFIG_INVALID',
      `leaseMs is ${config.leaseMs} and must be below minElectionTimeoutMs (${config.minElectionTimeoutMs}): ` +
        'an old leader has to step down before a new one can be elected',
    );
  }
  if (config.heartbeatIntervalMs * 2 > config.leaseMs) {
    throw new MqError(
      'CONFIG_INVALID',
      `heartbeatIntervalMs is ${config.heartbeatIntervalMs}: at least two heartbeats must fit into leaseMs (${config.leaseMs})`,
    );
  }
}
