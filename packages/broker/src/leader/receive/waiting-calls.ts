import { LayoutKeeper, MqError, type CancelSignal, type Clock, type GroupMs } from '@raftmq/base';
import { type Poll, type PollPlace, type PollRegistry } from './poll-registry.js';
import { type DeliveredMessage, type ReceiveRequest } from '../../messaging.js';
import { type ScanPosition } from './older-queues.js';
import { type Access, type ReceivingReader } from './read-rules.js';

/**
 * How long a call without long polling keeps scanning if its scans make progress but find no
 * message to deliver.
 */
const WORK_MS_MIN = 100;

/** The fields of a request that long polling needs. */
export interface WaitingRequest {
  readonly topic: string;
  readonly group: string;
  /** Aborted when the client cancels the call or disconnects. */
  readonly signal: CancelSignal;
}

/** The callbacks that complete a call. Only one of them is called, once. */
export interface WaitingCaller<T> {
  readonly resolve: (response: T) => void;
  readonly reject: (error: unknown) => void;
}

/** A call from its arrival to its response. In between, it may long poll in the poll registry. */
export abstract class WaitingCall<T> implements Poll {
  readonly topic: string;
  readonly group: string;
  abstract readonly clientId: string | null;
  abstract readonly queueId: number | null;
  abstract readonly filterKey: string;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  place: PollPlace | null = null;
  /** Whether the call has its response or error. */
  settled = false;
  readonly #signal: CancelSignal;
  readonly #polls: PollRegistry;
  readonly #caller: WaitingCaller<T>;

  constructor(
    { topic, group, signal }: WaitingRequest,
    deadlineMs: number,
    polls: PollRegistry,
    caller: WaitingCaller<T>,
  ) {
    this.topic = topic;
    this.group = group;
    this.deadlineMs = deadlineMs;
    this.#signal = signal;
    this.#polls = polls;
    this.#caller = caller;
    signal.addEventListener('abort', this);
  }

  abstract attempt(): GroupMs | null;

  /** Sends the empty response of a call that timed out. */
  abstract timedOut(): void;

  /** Handles the abort signal. */
  handleEvent(): void {
    if (this.settled) return;
    this.leave();
    this.timedOut();
  }

  respond(response: T): void {
    if (this.#settle()) this.#caller.resolve(response);
  }

  failed(error: unknown): void {
    if (this.#settle()) this.#caller.reject(error);
  }

  /** Ends an attempt of a call that may not read. @returns see `Poll.attempt` */
  heldBack({ refusal, recheckMs }: Access, clock: Clock<GroupMs>): GroupMs | null {
    if (refusal === null) return clock.wallMs() + recheckMs;
    this.failed(refusal);
    return null;
  }

  /** Removes the call from the poll registry. */
  protected leave(): void {
    this.#polls.remove(this);
  }

  /** Called once when the call settles. */
  protected ended(): void {
    // Subclasses may override this hook.
  }

  #settle(): boolean {
    if (this.settled) return false;
    this.settled = true;
    this.#signal.removeEventListener('abort', this);
    this.ended();
    return true;
  }
}

/** The operations that a receive call needs from the `Receiver`. */
export interface ReceiveServer {
  /** See `Poll.attempt`. */
  attempt(call: ReceiveCall): GroupMs | null;
  /** Called when the call times out without a message. */
  foundNothing(call: ReceiveCall): void;
  /** Notified when the call has settled and has no proposal in flight. */
  readonly attempts: { over(call: ReceiveCall): void };
}

const layout = new LayoutKeeper();
const NO_SCANS: readonly ScanPosition[] = [];

/**
 * One receive call. If a delivery commits after the call has settled, its messages are returned.
 */
export class ReceiveCall
  extends WaitingCall<readonly DeliveredMessage[]>
  implements ReceivingReader
{
  readonly kind = 'receive';
  readonly request: ReceiveRequest;
  /** The estimated time at which the client created the call, on the monotonic clock. */
  readonly createdAtMs: number;
  readonly clientId: string | null;
  readonly queueId: number | null;
  readonly filterKey: string;
  /** See {@link attemptKey}. */
  readonly attemptKey: string | null;
  /** Until this time, the call scans again after an empty delivery, even without long polling. */
  readonly workUntilMs: number;
  /** The queue to scan first, because a lost response for the same attempt id came from it. */
  firstQueueId: number | null = null;
  /** The batch size limit. It is reduced when the same attempt id is retried repeatedly. */
  batchSizeMax: number;
  /** The last attempt found a queue that another delivery has locked. */
  sawLocked = false;
  /** The last attempt was held back by too many unacknowledged messages. */
  sawLimit = false;
  /** Why the last attempt skipped a queue whose messages are archived. */
  unavailable: MqError | null = null;
  /** The last attempt used up its budget before it had scanned everything. */
  isUnfinished = false;
  scans = NO_SCANS;
  /** The number of in-flight proposals that grant or return this call's leases. */
  inFlight = 0;
  readonly #server: ReceiveServer;

  /**
   * @param sinceMs the call's arrival on the monotonic clock, which starts its long polling timeout
   * @param lite whether the call reads only the lite topics that its client subscribes to
   */
  constructor(
    request: ReceiveRequest,
    sinceMs: number,
    lite: boolean,
    server: ReceiveServer,
    polls: PollRegistry,
    caller: WaitingCaller<readonly DeliveredMessage[]>,
  ) {
    super(request, sinceMs + request.pollingMs, polls, caller);
    layout.created(this);
    this.request = request;
    this.createdAtMs = sinceMs - (request.ageMs ?? 0);
    this.queueId = request.queueId;
    this.batchSizeMax = request.batchSize;
    this.attemptKey = attemptKey(request);
    this.clientId = lite ? request.clientId : null;
    this.filterKey = `${request.queueId ?? ''}/${request.filter.key}`;
    this.workUntilMs = sinceMs + Math.max(request.pollingMs, WORK_MS_MIN);
    this.#server = server;
  }

  attempt(): GroupMs | null {
    return this.#server.attempt(this);
  }

  timedOut(): void {
    this.#server.foundNothing(this);
  }

  /** The client is gone. The leases of an earlier response are left for the client's retry. */
  override handleEvent(): void {
    this.leave();
    this.respond([]);
  }

  /**
   * Ends this call because a retry with the same attempt id arrived. It fails with an error, since
   * an empty response would end the attempt id for a client that is still listening.
   */
  replaced(): void {
    this.leave();
    this.failed(supersededError());
  }

  /** Called when one of the {@link inFlight} proposals has settled. */
  proposalSettled(): void {
    this.inFlight--;
    this.ended();
  }

  protected override ended(): void {
    if (this.settled && this.inFlight === 0) this.#server.attempts.over(this);
  }
}

/** The error for a call that was superseded by a retry with the same attempt id. */
export function supersededError(): MqError {
  return new MqError(
    'REQUEST_TIMEOUT',
    'the call was superseded by a retry with the same attempt id',
  );
}

/** The key of an attempt, or null without an attempt id. Ids are unique only per client. */
export function attemptKey(
  attempt: Pick<ReceiveRequest, 'attemptId' | 'clientId' | 'group' | 'topic'>,
): string | null {
  const { attemptId, clientId, group, topic } = attempt;
  return attemptId === null ? null : `${attemptId}\0${clientId}\0${group}\0${topic}`;
}
