import { bytes, choice, count, ms, type SettingsOf } from '@raftmq/base';

/**
 * Maximum full entries whose write may be in flight. A write and its fsync take two event loop
 * turns, in which busy clients can fill many entries. With a limit of one, throughput would fall as
 * load rises.
 */
export const UNSYNCED_ENTRIES_MAX = 16;

/** Settings of one replica's driver; the algorithm's own times are in the core's table. */
export const raftDriverSettings = {
  brokerRole: choice({
    default: 'SYNC_DOUBLE_WRITE',
    of: ['SYNC_DOUBLE_WRITE', 'ASYNC'],
    scope: 'cluster',
    doc: 'What the acknowledgement of a send waits for: SYNC_DOUBLE_WRITE = a majority of the replicas; ASYNC = the leader alone, so that a leader that fails may take acknowledged messages with it.',
  }),
  maxAsyncLagMs: ms({
    default: 1_000,
    min: 1,
    max: 10_000,
    doc: 'With brokerRole ASYNC: sends wait while the majority is further behind than this. A leader that fails loses the messages of so long a time at most.',
  }),
  tickMs: ms({
    default: 20,
    min: 1,
    max: 100,
    doc: 'How often proposals, reads and transfers that wait are looked at. Elections and heartbeats have timers of their own.',
  }),
  maxUnsyncedEntries: count({
    default: 1,
    min: 1,
    max: UNSYNCED_ENTRIES_MAX,
    doc: 'Own entries whose disk write may be under way when one is sealed that is not full. 1 makes a batch of what arrived during the last write.',
  }),
  maxBatchBytes: bytes({
    default: 1024 * 1024,
    min: 4 * 1024,
    max: 32 * 1024 * 1024,
    doc: 'Largest entry made of several proposals; a single larger proposal gets an entry of its own.',
  }),
  maxBatchRecords: count({
    default: 16_384,
    min: 1,
    max: 1_000_000,
    doc: 'Most records in one entry made of several proposals.',
  }),
  maxQueuedProposalBytes: bytes({
    default: 64 * 1024 * 1024,
    min: 64 * 1024,
    max: 4 * 1024 ** 3,
    doc: 'Proposals waiting to be sealed, in bytes; more are refused as overloaded.',
  }),
  maxQueuedProposals: count({
    default: 100_000,
    min: 1,
    max: 10_000_000,
    doc: 'Proposals waiting to be sealed; more are refused as overloaded.',
  }),
  proposalTimeoutMs: ms({
    default: 10_000,
    min: 100,
    max: 600_000,
    doc: 'Longest wait for an outcome. A sealed proposal is then answered "unknown", an unsealed one "overloaded".',
  }),
  maxUncommittedProposalBytes: bytes({
    default: 64 * 1024 * 1024,
    min: 64 * 1024,
    max: 4 * 1024 ** 3,
    doc: 'Log bytes not yet committed and applied; beyond it nothing more is sealed. Bounds the tail that a slow quorum leaves.',
  }),
  maxUncommittedEntries: count({
    default: 16_384,
    min: 16,
    max: 1_000_000,
    doc: 'Log entries not yet committed and applied; beyond it nothing more is sealed, and proposals wait. A slow quorum could not commit them anyway.',
  }),
  maxPendingWithoutQuorum: count({
    default: 1_000,
    min: 1,
    max: 10_000_000,
    doc: 'Proposals that may wait while there is no contact to a majority; more are refused at once.',
  }),
  applySliceBytes: bytes({
    default: 4 * 1024 * 1024,
    min: 4 * 1024,
    max: 256 * 1024 * 1024,
    doc: 'Committed bytes applied in one turn of the event loop, so that a long replay does not starve heartbeats.',
  }),
  applySliceMs: ms({
    default: 5,
    min: 1,
    max: 1_000,
    doc: 'Longest time spent applying in one turn of the event loop.',
  }),
  maxReads: count({
    default: 100_000,
    min: 1,
    max: 10_000_000,
    doc: 'Linearizable reads waiting for their index; more are refused.',
  }),
  stallMs: ms({
    default: 900,
    min: 50,
    max: 60_000,
    doc: 'An event loop that stood still this long lets the core check its lease before anything else is handled. Not above the lease.',
  }),
} as const;

export type RaftDriverConfig = SettingsOf<typeof raftDriverSettings>;

/** Returns the defaults with `overrides` applied. The caller's loader validates the values. */
export function raftDriverConfig(overrides: Partial<RaftDriverConfig> = {}): RaftDriverConfig {
  const config: Record<string, unknown> = {};
  for (const [name, entry] of Object.entries(raftDriverSettings)) config[name] = entry.default;
  return { ...config, ...overrides } as RaftDriverConfig;
}
