/*
 * What a run writes down, and all that its judges know (docs/formats/chaos-history.md). Times are milliseconds of the
 * machine's monotonic clock, which all processes of a run share.
 */

export const WORKLOADS = [
  'queue',
  'order',
  'transaction',
  'delay',
  'churn',
  'push',
  'offsets',
] as const;
/** Each has a topic and a consumer group of its own. */
export type Workload = (typeof WORKLOADS)[number];

/** `refused` = the client was told that it did not happen, and never will. */
export type Outcome = 'ok' | 'refused' | 'unknown';

/** From before a call was made until its answer was there. */
export interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

interface Call extends Span {
  readonly client: string;
  readonly outcome: Outcome;
  readonly error?: string;
}

export interface Send extends Call {
  readonly op: 'send';
  readonly workload: Workload;
  /** Never given to a second call: only an SDK itself sends a message again. */
  readonly id: string;
  /** As the receipt says, of messages that go into their queue at once. */
  readonly offset?: number;
  readonly messageGroup?: string;
  /** Nobody may get it before: its delivery time, or the moment at which its transaction is decided. */
  readonly dueMs?: number;
  readonly decision?: 'commit' | 'rollback';
}

/** A message came to a member of the workload's consumer group. */
export interface Delivery extends Span {
  readonly op: 'delivery';
  readonly client: string;
  readonly workload: Workload;
  /** Of a body that is not what was sent: `damaged:` and its beginning. */
  readonly id: string;
  readonly offset: number;
  readonly attempt: number;
  /** 0 = the consumer named none. */
  readonly invisibleMs: number;
}

export interface Ack extends Call {
  readonly op: 'ack';
  readonly id: string;
}

/** After the last fault a new consumer group reads everything: it found this. */
export interface Stored {
  readonly op: 'stored';
  readonly workload: Workload;
  readonly id: string;
  readonly queue: string;
  readonly offset: number;
}

/** That group asked for more, and there was nothing. */
interface End extends Span {
  readonly op: 'end';
  readonly workload: Workload;
}

/** Of one consumer group in one queue. A commit never moves it back. */
export interface OffsetCall extends Call {
  readonly op: 'commit-offset' | 'read-offset';
  readonly offset: number;
}

/** From the blow until it was undone. */
export interface Fault extends Span {
  readonly op: 'fault';
  readonly kind: string;
  readonly detail: string;
  /** False = nothing shows that it had an effect: it is not counted. */
  readonly struck: boolean;
  /** When all replicas were ready again, and all clients served. */
  readonly wholeMs: number;
  /** Terms that began until then; 0 where leaders hand over in good order. */
  readonly failovers: number;
}

/** Most machines lost their power, between these two times. */
interface Blackout extends Span {
  readonly op: 'blackout';
}

/** The run itself did not run. No rule is excused by it, but a gap around it says nothing of the cluster. */
interface Stall extends Span {
  readonly op: 'standstill';
}

export interface NodeState {
  readonly op: 'node';
  readonly atMs: number;
  readonly node: string;
  readonly state: 'leader' | 'up' | 'paused' | 'down';
}

/** What the run itself saw go wrong. */
interface Trouble {
  readonly op: 'trouble';
  readonly atMs: number;
  readonly rule: 'crashed' | 'stuck' | 'diverged';
  readonly text: string;
}

export type Event =
  | Send
  | Delivery
  | Ack
  | Stored
  | End
  | OffsetCall
  | Fault
  | Blackout
  | Stall
  | NodeState
  | Trouble;

/** The events of these kinds, in the order that they had. */
export function only<Op extends Event['op']>(
  events: readonly Event[],
  ...ops: Op[]
): (Event & { op: Op })[] {
  return events.filter((event): event is Event & { op: Op } => ops.includes(event.op as Op));
}
