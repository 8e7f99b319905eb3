import { type Workload } from '../history/events.js';

/** The anomalies that the checkers detect, with their descriptions for the report. */
export const RULES = {
  lost: 'acknowledged or delivered, but missing in the final read',
  undelivered: 'present in the final read, but never consumed by its consumer group',
  invented:
    'stored or delivered although it is corrupt, or was never sent, rejected or rolled back',
  duplicated: 'sent in one call, but stored twice',
  repeated: 'redelivered after its acknowledgment or during its invisible time',
  reordered: 'stored or delivered before a message that was acknowledged before it was sent',
  moved:
    'stored at another offset than reported to a client, or an offset has two messages or none',
  early: 'delivered before its delivery time or before its transaction was decided',
  rewound: 'a consumer offset went back, or has a value that was never committed',
  undone: 'a promotion reopened a transaction whose decision was confirmed',
  diverged: 'the replicas have different states at the end, or a check of the standby failed',
  admitted: 'a broker served a client without credentials, or a user whose access was revoked',
  misreported: 'raftmq doctor missed a lasting fault, or kept a finding after the recovery',
  refused: 'a send was refused for lack of space, although no backlog filled the small disks',
  grown: 'the memory or the open files of the brokers grew during a run on small disks',
  untested:
    'in a run with MinIO, a selected fault never had an effect, or the archive was not used',
  crashed: 'a process exited unexpectedly',
  stuck: 'the cluster did not recover from a fault, or a workload made no progress',
} as const;
export type Rule = keyof typeof RULES;

/** What the system under test guarantees. Other anomalies are counted but do not fail the run. */
export interface Guarantees {
  /** Calls acknowledged within this time before a majority loses power may be undone; 0 = none. */
  readonly blackoutLossMs: number;
  /** A leader failure may lose this long a window of undelivered sends; 0 = none. */
  readonly failoverLossMs: number;
  /**
   * A promotion may undo the deliveries, acks and offset commits from this long before its fault
   * on, but never an acknowledged send or transaction decision; 0 or absent = nothing.
   */
  readonly promotionLossMs?: number;
  readonly notPromised: readonly Rule[];
  /** By workload, the kinds of duplicate that its protocol allows. */
  readonly duplicates?: Partial<Record<Workload, readonly ('duplicated' | 'repeated')[]>>;
}

/**
 * Remoting consumers commit offsets periodically, so they repeat messages after a failure or a
 * rebalance. A producer that retries a send makes a new request, which is stored again; it does not
 * retry a send to a chosen queue.
 */
export const REMOTING_DUPLICATES: NonNullable<Guarantees['duplicates']> = {
  retry: ['duplicated', 'repeated'],
  orderly: ['repeated'],
};

export interface Finding {
  readonly rule: Rule;
  /** Null when only the final read shows the anomaly. */
  readonly atMs: number | null;
  readonly text: string;
  /** Whether the guarantees allow this anomaly. */
  readonly allowed: boolean;
}
