/*
 * The history of a chaos run: the events that every process records, and the only input of the
 * checkers. The keys are a file format (docs/internals/formats/chaos-history.md). Times are milliseconds of
 * the machine's monotonic clock, which all processes of a run share.
 */

/** The workloads of the remoting client. The gRPC clients run the others. */
export const REMOTING_WORKLOADS = ['retry', 'orderly'] as const;
export const WORKLOADS = [
  'queue',
  'order',
  'transaction',
  'delay',
  'churn',
  'push',
  'offsets',
  ...REMOTING_WORKLOADS,
] as const;
/** The additional workloads of a run on small disks or with MinIO. Only `@raftmq/client` runs them. */
export const STORAGE_WORKLOADS = ['bulk', 'dead', 'lagging'] as const;
/** The incompressible bytes in each message of the `bulk` workload. */
export const BULK_BYTES = 512 * 1024;
/** Each workload has its own topic and consumer group. */
export type Workload = (typeof WORKLOADS | typeof STORAGE_WORKLOADS)[number];

/** `refused` is a definite failure: the call had no effect and never will. */
export type Outcome = 'ok' | 'refused' | 'unknown';

/** From just before a call until its response. */
export interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

interface Call extends Span {
  readonly client: string;
  readonly outcome: Outcome;
  readonly error?: string;
  /** The code of an error of `@raftmq/client`. */
  readonly code?: string;
}

export interface Send extends Call {
  readonly op: 'send';
  readonly workload: Workload;
  /** Unique per call: only the SDK itself retries a send. */
  readonly id: string;
  /** The offset in the receipt. Absent for delayed and transactional messages. */
  readonly offset?: number;
  readonly messageGroup?: string;
  /** The earliest allowed delivery: the delivery time, or when the transaction is decided. */
  readonly dueMs?: number;
  readonly decision?: 'commit' | 'rollback';
}

/** A member of the workload's consumer group received a message. */
export interface Delivery extends Span {
  readonly op: 'delivery';
  readonly client: string;
  readonly workload: Workload;
  /** For a corrupt body: `damaged:` followed by the start of the body. */
  readonly id: string;
  readonly offset?: number;
  readonly attempt: number;
  /** The listener reported a failure, so the message must be delivered again. */
  readonly failed?: true;
  /** 0 = the consumer did not specify an invisible time. */
  readonly invisibleMs: number;
}

export interface Ack extends Call {
  readonly op: 'ack';
  readonly id: string;
}

/** The broker confirmed the decision of a transaction, or sent a transaction check for it. */
interface TransactionStep {
  readonly op: 'decided' | 'checked';
  readonly id: string;
  readonly atMs: number;
}

/** The final read, by a new consumer group after the last fault, found this message. */
export interface Stored {
  readonly op: 'stored';
  readonly workload: Workload;
  readonly id: string;
  readonly queue: string;
  readonly offset: number;
}

/** A receive call of the final read returned no messages. */
interface End extends Span {
  readonly op: 'end';
  readonly workload: Workload;
}

/** A commit or read of the consumer offset of one queue. A commit never lowers the offset. */
export interface OffsetCall extends Call {
  readonly op: 'commit-offset' | 'read-offset';
  readonly offset: number;
}

/** A fault, from its injection until it was removed. */
export interface Fault extends Span {
  readonly op: 'fault';
  readonly kind: string;
  readonly detail: string;
  /** False when there is no evidence of an effect; the report then does not count the fault. */
  readonly struck: boolean;
  /** When all replicas were healthy again and every client had an acknowledged send. */
  readonly wholeMs: number;
  /** The fault only stops brokers cleanly or transfers leadership, which must lose nothing. */
  readonly isOrderly: boolean;
}

/** The leader of `term` reported the end of its log, and how much of it was committed. */
interface LeaderStatus extends Span {
  readonly op: 'leader-status';
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
}

/** At `atMs`, the brokers reported that they had elected a leader for `term`. */
interface Election {
  readonly op: 'election';
  readonly atMs: number;
  readonly term: number;
  /** What ended the previous term, as in `raftmq raft elections`. */
  readonly cause: string;
}

/** During this span, a fault blocked progress or reduced redundancy. */
interface Lasting extends Span {
  readonly op: 'lasting';
  readonly kind: string;
  /** The codes of the findings that describe the fault. */
  readonly namedBy: readonly string[];
}

/** One run of `raftmq doctor`, with the codes of its findings. */
export interface Diagnosed extends Span {
  readonly op: 'doctor';
  readonly codes: readonly string[];
}

/** A majority of the machines lost power during this span. */
interface Blackout extends Span {
  readonly op: 'blackout';
}

/** The test runner itself was suspended. All rules still apply, but nearby gaps are not counted. */
interface Stall extends Span {
  readonly op: 'suspended';
}

/** The process that relays the connections between servers was blocked, and so were all links. */
interface RelayBlocked extends Span {
  readonly op: 'relay-blocked';
}

export interface NodeState {
  readonly op: 'node';
  readonly atMs: number;
  readonly node: string;
  readonly state: 'leader' | 'up' | 'paused' | 'down';
}

/** The switchover, from the stop of the producers until the clients start at the standby. */
export interface Switched extends Span {
  readonly op: 'switchover';
  /** Acknowledged messages that were not consumed yet, and those of them that awaited a retry. */
  readonly backlog: number;
  readonly retries: number;
  /** The messages that `mirror verify` found equal; null if it failed. */
  readonly compared: number | null;
  /** The messages that the negative control removed; null unless `mirror verify` then failed. */
  readonly removed: number | null;
}

/** The final read found this message in the dead-letter queue. */
interface DeadLetter {
  readonly op: 'dead-letter';
  readonly id: string;
}

/** The S3 server failed all requests during this span. */
interface Outage extends Span {
  readonly op: 'outage';
  readonly kind: string;
}

/** A sample of the resources that a broker uses. */
interface Usage {
  readonly op: 'usage';
  readonly atMs: number;
  readonly node: string;
  readonly residentMiB: number;
  readonly openFiles: number;
  readonly diskPercent: number;
}

/** The size of each small disk, and the numbers of S3 requests in the whole run. */
interface Storage {
  readonly op: 'storage';
  readonly diskBytes: number;
  readonly uploads: number;
  readonly reads: number;
  readonly failures: number;
}

/** At `atMs`, no broker had a message in its log that was stored before `throughMs`. */
interface Archived {
  readonly op: 'archived';
  readonly atMs: number;
  readonly throughMs: number;
}

/** The end of a run with MinIO: the number of data parts in the bucket, and the selected faults. */
interface MinioRun {
  readonly op: 'minio';
  readonly faults: readonly string[];
  readonly objects: number;
}

/** A failure that the test runner observed directly. */
interface Trouble {
  readonly op: 'trouble';
  readonly atMs: number;
  readonly rule: 'crashed' | 'stuck' | 'diverged' | 'admitted';
  readonly text: string;
}

export type Event = {
  /** Set by the clients of the standby cluster. */
  readonly site?: 'standby';
} & (
  | Send
  | Delivery
  | Ack
  | TransactionStep
  | Stored
  | End
  | OffsetCall
  | Fault
  | LeaderStatus
  | Election
  | Lasting
  | Diagnosed
  | Blackout
  | Stall
  | RelayBlocked
  | NodeState
  | Switched
  | DeadLetter
  | Outage
  | Usage
  | Storage
  | Archived
  | MinioRun
  | Trouble
);

/** Filters events by `op`, keeping their order. */
export function only<Op extends Event['op']>(
  events: readonly Event[],
  ...ops: Op[]
): (Event & { op: Op })[] {
  return events.filter((event): event is Event & { op: Op } => ops.includes(event.op as Op));
}
