import { bytes, choice, count, defaultsOf, flag, ms, subject, type SettingsOf } from '@raftmq/base';
import { CORE_LIMITS } from '../core/config.js';

/**
 * Maximum full entries whose write may be in flight. A write and its fsync take two event loop
 * turns, in which busy clients can fill many entries. With a limit of one, throughput would fall as
 * load rises.
 */
export const UNSYNCED_ENTRIES_MAX = 16;

/** The settings of one replica's driver that users can change. The core has its own table. */
export const raftDriverSettings = subject('Replication and elections', {
  brokerRole: choice({
    default: 'SYNC_DOUBLE_WRITE',
    of: ['SYNC_DOUBLE_WRITE', 'ASYNC', 'SYNC_MASTER', 'ASYNC_MASTER', 'SLAVE'],
    scope: 'cluster',
    doc:
      'When a send is acknowledged. SYNC_DOUBLE_WRITE: after a majority of replicas has ' +
      'stored it. ASYNC: after the leader has stored it, so a leader failure can lose ' +
      'acknowledged messages. The other values form a master-slave pair, in which a ' +
      'SYNC_MASTER waits for its SLAVE and an ASYNC_MASTER does not.',
  }),
  minInSyncReplicas: count({
    default: 1,
    min: 1,
    max: 2,
    scope: 'cluster',
    live: true,
    doc:
      'For a broker group with a witness. 1: while one replica is down, the other acknowledges ' +
      'sends with one copy. 2: it refuses them instead.',
  }),
  requireSlave: flag({
    default: false,
    advanced: true,
    doc:
      'Whether a SYNC_MASTER that has never had a slave responds with SLAVE_NOT_AVAILABLE. ' +
      'inSyncReplicas=2 in broker.conf sets it.',
  }),
  slaveTimeoutMs: ms({
    default: 3_000,
    min: 1,
    max: 20_000,
    doc: 'How long a SYNC_MASTER waits for its slave before it responds with FLUSH_SLAVE_TIMEOUT.',
  }),
  maxSlaveLagBytes: bytes({
    default: 256 * 1024 * 1024,
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    doc:
      'While its slave lacks more than this much of the log, a SYNC_MASTER responds with ' +
      'SLAVE_NOT_AVAILABLE instead of waiting.',
  }),
  maxAsyncLagMs: ms({
    default: 1_000,
    min: 1,
    max: 10_000,
    advanced: true,
    doc:
      'With brokerRole ASYNC, the maximum replication lag; sends wait while the majority ' +
      'is further behind. A leader failure loses at most this much time of messages.',
  }),
});

/** The limits of the driver. Only tests and the simulator change them. */
const DRIVER_LIMITS = {
  /**
   * How often pending proposals, reads and leadership transfers are checked for timeouts. Elections
   * and heartbeats have their own timers.
   */
  tickMs: 20,
  /**
   * Number of in-flight disk writes at which the leader stops sealing entries that are not full.
   * With 1, proposals that arrive during a write form the next batch (group commit).
   */
  maxUnsyncedEntries: 1,
  /**
   * Maximum size of an entry that batches several proposals. A larger proposal gets its own entry.
   */
  maxBatchBytes: 1024 * 1024,
  /** Maximum records in an entry that batches several proposals. */
  maxBatchRecords: 16_384,
  /** Maximum bytes of queued proposals. Further proposals are rejected as overloaded. */
  maxQueuedProposalBytes: 64 * 1024 * 1024,
  /** Maximum number of queued proposals. Further proposals are rejected as overloaded. */
  maxQueuedProposals: 100_000,
  /**
   * Maximum wait for the outcome of a proposal. It then fails as "unknown" if it is in the log, or
   * as "overloaded" if it is still queued.
   */
  proposalTimeoutMs: 10_000,
  // The core counts the uncommitted bytes of its term; the driver also counts unapplied bytes.
  maxUncommittedBytes: CORE_LIMITS.maxUncommittedBytes,
  /**
   * Maximum log entries that are not yet committed and applied. At the limit, proposals stay
   * queued.
   */
  maxUncommittedEntries: 16_384,
  /**
   * Maximum queued proposals while the leader has no contact with a majority. Further proposals are
   * rejected immediately.
   */
  maxPendingWithoutQuorum: 1_000,
  /**
   * Maximum bytes applied in one event loop turn, so that a long replay does not starve heartbeats.
   */
  applySliceBytes: 4 * 1024 * 1024,
  /** Maximum time spent applying entries in one event loop turn. */
  applySliceMs: 5,
};

export type RaftDriverConfig = SettingsOf<typeof raftDriverSettings> &
  Readonly<typeof DRIVER_LIMITS>;

/** Whether the role is one of those of a master-slave pair. */
export function isPairRole(brokerRole: RaftDriverConfig['brokerRole']): boolean {
  return brokerRole !== 'SYNC_DOUBLE_WRITE' && brokerRole !== 'ASYNC';
}

/** Returns the defaults with `overrides` applied. The caller's loader validates the values. */
export function raftDriverConfig(overrides: Partial<RaftDriverConfig> = {}): RaftDriverConfig {
  return { ...defaultsOf(raftDriverSettings), ...DRIVER_LIMITS, ...overrides };
}
