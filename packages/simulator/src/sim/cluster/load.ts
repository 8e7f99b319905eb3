import { type Entry } from '@raftmq/raft';
import { type LaneCounts } from '../../model/lane-ledger.js';
import { type Application, type ApplicationHost } from './application.js';
import { type Invariant } from './invariants.js';
import { type SimNode } from './node.js';

/** A workload's counts for the summary of a run. */
export interface LoadCounts {
  /** Acknowledged writes. */
  readonly acked: number;
  /** Requests that only read. */
  readonly reads: number;
  /** The parts of `acked` and `reads` that used the remoting protocol. */
  readonly remotingAcked?: number;
  readonly remotingReads?: number;
  /** Times that a member began to select fewer messages than another member of its group. */
  readonly overlaps?: number;
  /** Messages that remoting consumers popped. */
  readonly pops?: number;
  /** Copies in retry topics that waited for another member. */
  readonly deferrals?: number;
  readonly lanes?: LaneCounts;
  /** How often each step of the archive or of a recovery ran, and was hit by each fault. */
  readonly coverage?: Readonly<Record<string, number>>;
}

/** A workload: the clients of a cluster, and the checks of what they observe. */
export interface Load<A extends Application = Application> {
  readonly counts: LoadCounts;
  /** What the workload requires of Raft, beyond its own invariants. */
  readonly invariants?: readonly Invariant[];
  /** Creates the persistent part of the application. Called once per node, before anything else. */
  host(node: number): ApplicationHost<A>;
  start(nodes: readonly SimNode<A>[]): void;
  /** No new requests, except those that {@link finish} needs. */
  stop(): void;
  /** A process exited; its pending calls will get no response. */
  nodeDied(node: SimNode<A>): void;
  /** The next entry of the one committed history, with the results of its records. */
  committed(entry: Entry, results: readonly unknown[]): void;
  /** The committed entries after `index` were lost from all disks; their indexes may be reused. */
  lostBehind(index: number): void;
  /**
   * Asks a slave to become the master, without force.
   * @param begins called if the slave agrees, right before it acts
   */
  promote?(slave: SimNode<A>, begins: () => void): void;
  /** Whether a running slave has yet to agree to a promotion, or to refuse it. */
  isPromoting?(slave: SimNode<A>): boolean;
  /** Entries from this index on must not be compacted on any node. */
  keepFromIndex(): number;
  /** Whether to compute a state digest after the entry with this index. */
  digestAt(index: number): boolean;
  /**
   * Finishes the workload, after the faults have ended and a leader is elected.
   * @returns a description of what did not finish; null on success
   */
  finish(leader: () => SimNode<A> | null, within: Within): Promise<string | null>;
  /**
   * The final checks, after all nodes have converged.
   * @throws Violation
   */
  verdict(): Promise<void>;
  /** Called before the final restart, which checks that the node recovers the same state. */
  beforeLastStart(node: SimNode<A>): void;
}

/** Runs the world until `done` holds or the time is over. */
export type Within = (done: () => boolean) => Promise<void>;
