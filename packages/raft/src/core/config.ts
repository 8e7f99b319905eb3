import { defaultsOf, MqError, ms, subject, type SettingsOf } from '@raftmq/base';

const KiB = 1024;
const MiB = 1024 * KiB;
const DEFAULT_ELECTION_TIMEOUT_MS = 1000;

/**
 * The settings that users can change. Times refer to the monotonic clock that the
 * driver passes to `step`. Deadlines are checked only during a step, so a late tick delays them.
 */
export const raftCoreSettings = subject('Replication and elections', {
  electionTimeoutMs: ms({
    default: DEFAULT_ELECTION_TIMEOUT_MS,
    min: 100,
    max: 60_000,
    scope: 'cluster',
    doc:
      'A follower starts an election after 1 to 2 times this long without leader contact, and a ' +
      'leader steps down after 0.9 times this long without a majority. Raise it if pauses or a slow ' +
      'network cause elections. A broken connection to the leader starts an election at once.',
  }),
});

/** The limits of the core. Only tests and the simulator change them. */
export const CORE_LIMITS = {
  /**
   * Maximum append requests in flight to one follower. At the limit, the follower receives only
   * heartbeats.
   */
  maxInflightAppends: 256,
  /**
   * Maximum entry bytes in flight to one follower, exceeded by at most one request. Bounds the
   * memory used for a hung follower.
   */
  maxInflightBytes: 16 * MiB,
  /**
   * Entry bytes that may always be in transit to one follower. The window grows to what the link
   * delivers in a quarter of the leader lease, up to `maxInflightBytes`.
   */
  minInflightBytes: 64 * KiB,
  /** Maximum entry bytes in one append request. A larger entry is sent alone. */
  maxAppendBytes: 1 * MiB,
  /**
   * How long the leader may collect entries for a follower that the majority does not need, which
   * saves CPU time. 0 sends every entry to all followers at once.
   */
  maxReplicationDelayMs: 50,
  /**
   * Maximum log bytes that are not yet committed and applied. At the limit, proposals stay queued,
   * which bounds the tail behind a slow quorum.
   */
  maxUncommittedBytes: 64 * MiB,
  /** With a witness, a follower that stores less than this is slow if sends wait for it (W2). */
  minFollowerBytesPerMs: 4 * KiB,
  /** Maximum linearizable reads waiting for their read index. Further reads are rejected. */
  maxPendingReads: 100_000,
};

/**
 * Derives the timers from the election timeout. A longer timeout is meant to tolerate pauses, so it
 * does not slow down heartbeats, or the fast elections after startup and after a broken connection.
 */
function electionTimers(timeoutMs: number) {
  const cappedMs = (factor: number): number =>
    Math.round(factor * Math.min(timeoutMs, DEFAULT_ELECTION_TIMEOUT_MS));
  return {
    /** Vote requests are also ignored for this long after leader contact. */
    minElectionTimeoutMs: Math.round(timeoutMs),
    maxElectionTimeoutMs: Math.round(2 * timeoutMs),
    /** Check quorum: a leader steps down if no majority has responded for this long. */
    leaseMs: Math.round(0.9 * timeoutMs),
    heartbeatIntervalMs: cappedMs(0.2),
    /** With a witness, how long a send may wait for the follower: half of the clients' timeout (W2). */
    maxFollowerLagMs: cappedMs(1.5),
    /** The longest time for which an excluded follower must keep up before it counts again (W3). */
    maxProbationMs: cappedMs(60),
    /** The timeout of a fast election. Pre-vote keeps it from disrupting an existing leader. */
    minFirstElectionTimeoutMs: cappedMs(0.15),
    maxFirstElectionTimeoutMs: cappedMs(0.45),
    /** How long elections are fast after startup. */
    startWindowMs: cappedMs(3),
    /** The random delay of the first pre-vote after the connection to the leader broke. */
    maxPeerLostJitterMs: cappedMs(0.05),
    /** The delay between the pre-votes that follow, for `preVoteRetryWindowMs`. */
    minPreVoteRetryMs: cappedMs(0.05),
    maxPreVoteRetryMs: cappedMs(0.1),
    preVoteRetryWindowMs: cappedMs(1.5),
  } as const;
}

/** The settings, the limits and the derived timers. Only tests and the simulator set a timer directly. */
export type RaftCoreConfig = SettingsOf<typeof raftCoreSettings> &
  Readonly<typeof CORE_LIMITS> &
  ReturnType<typeof electionTimers>;

/** Returns the defaults and the timers for `electionTimeoutMs`, overridden by `changes`. */
export function raftCoreConfig(changes: Partial<RaftCoreConfig> = {}): RaftCoreConfig {
  const timers = electionTimers(changes.electionTimeoutMs ?? DEFAULT_ELECTION_TIMEOUT_MS);
  return { ...defaultsOf(raftCoreSettings), ...CORE_LIMITS, ...timers, ...changes };
}

/**
 * Validates the constraints between options.
 * @throws MqError CONFIG_INVALID naming the two options that conflict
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
