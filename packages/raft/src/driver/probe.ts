import { type RejectReason, type RoleStatus } from '../ports.js';

/**
 * The metrics of one driver: plain fields, updated in place and read by the metrics exporter.
 * Totals and counts only increase; the reader may reset the maxima to 0.
 */
export interface RaftProbe {
  /** Entries this replica sealed as leader. */
  sealedEntries: number;
  /** Frame bytes of those entries, headers included. */
  sealedBytes: number;
  sealedRecords: number;
  sealedProposals: number;
  /** Most records seen in one entry. */
  maxBatchRecords: number;
  /** Entries applied, as leader or follower. */
  appliedEntries: number;
  appliedBytes: number;
  /** From sealing to settling, over `settledEntries` entries. */
  commitLatencySumMs: number;
  commitLatencyMaxMs: number;
  settledEntries: number;
  /** Total time from `append` to its completion, over `appends` calls. Includes group commit. */
  appendLatencySumMs: number;
  appendLatencyMaxMs: number;
  appends: number;
  /** Saves of term and vote. */
  hardStateSaves: number;
  /** Number of pre-votes started, and of elections won. */
  campaigns: number;
  electionsWon: number;
  /** Elections won that needed every replica's vote; entries may have been lost (R23). */
  electionsByAll: number;
  leadershipLost: number;
  /** Leadership transfers that this replica started because of its slow disk (R28). */
  slowDiskTransfers: number;
  /** Times that this leader sent a `sole` mark to its witness (W2). */
  followerExclusions: number;
  /** Changes of the known leader. */
  leaderChanges: number;
  /** Records acknowledged before a majority had them, and how many of those were then truncated. */
  earlyRecords: number;
  earlyRecordsLost: number;
  /** Waits of a synchronous master that found no available slave, and waits that timed out. */
  slaveUnavailable: number;
  slaveTimeouts: number;
  messagesReceived: number;
  messagesSent: number;
  rejectedNotLeader: number;
  rejectedOverloaded: number;
  rejectedNoQuorum: number;
  rejectedLost: number;
  rejectedUnknown: number;
  /** Number of times the event loop was blocked (see `MAX_STALL_MS`), and the longest time. */
  stalls: number;
  stallMaxMs: number;
}

/** Creates a probe with all counters at 0. */
export function createRaftProbe(): RaftProbe {
  return {
    sealedEntries: 0,
    sealedBytes: 0,
    sealedRecords: 0,
    sealedProposals: 0,
    maxBatchRecords: 0,
    appliedEntries: 0,
    appliedBytes: 0,
    commitLatencySumMs: 0,
    commitLatencyMaxMs: 0,
    settledEntries: 0,
    appendLatencySumMs: 0,
    appendLatencyMaxMs: 0,
    appends: 0,
    hardStateSaves: 0,
    campaigns: 0,
    electionsWon: 0,
    electionsByAll: 0,
    leadershipLost: 0,
    slowDiskTransfers: 0,
    followerExclusions: 0,
    leaderChanges: 0,
    earlyRecords: 0,
    earlyRecordsLost: 0,
    slaveUnavailable: 0,
    slaveTimeouts: 0,
    messagesReceived: 0,
    messagesSent: 0,
    rejectedNotLeader: 0,
    rejectedOverloaded: 0,
    rejectedNoQuorum: 0,
    rejectedLost: 0,
    rejectedUnknown: 0,
    stalls: 0,
    stallMaxMs: 0,
  };
}

/** Counts `count` proposals that were rejected with `reason`. */
export function countRejected(probe: RaftProbe, reason: RejectReason, count: number): void {
  switch (reason) {
    case 'not-leader':
      probe.rejectedNotLeader += count;
      return;
    case 'overloaded':
      probe.rejectedOverloaded += count;
      return;
    case 'no-quorum':
      probe.rejectedNoQuorum += count;
      return;
    case 'lost':
      probe.rejectedLost += count;
      return;
    case 'unknown':
      probe.rejectedUnknown += count;
      return;
    case 'stopped':
      return;
  }
}

/** Updates the election counters after a role change. */
export function countRole(probe: RaftProbe, before: RoleStatus, now: RoleStatus): void {
  if (now.role === 'pre-candidate' && before.role !== 'pre-candidate') probe.campaigns++;
  if (now.role === 'leader' && before.role !== 'leader') probe.electionsWon++;
  if (before.role === 'leader' && now.role !== 'leader') probe.leadershipLost++;
  if (now.leaderId !== null && now.leaderId !== before.leaderId) probe.leaderChanges++;
}
