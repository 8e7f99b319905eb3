import { MqError, type CancelSignal } from '@raftmq/base';
import { type Poll, type PollPlace, type PollRegistry } from './poll-registry.js';
import { type DeliveredMessage, type ReceiveRequest } from '../../messaging.js';

/** A call without polling time goes on for so long when the first look moved messages, but found none to hand out. */
const WORK_MS_MIN = 100;

/** What a call asks for, as far as waiting is concerned. */
export interface WaitingRequest {
  readonly topic: string;
  readonly group: string;
  /** Aborted when the caller goes away. */
  readonly signal: CancelSignal;
}

/** Who made the call, and hears of its end once. */
export interface WaitingCaller<T> {
  readonly resolve: (response: T) => void;
  readonly reject: (error: unknown) => void;
}

/** A call from its arrival to its one answer; it may wait in the poll registry meanwhile. */
export abstract class WaitingCall<T> implements Poll {
  readonly topic: string;
  readonly group: string;
  abstract readonly clientId: string | null;
  abstract readonly queueId: number | null;
  abstract readonly filterKey: string;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  place: PollPlace | null = null;
  /** The answer was given. */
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

  abstract attempt(): number | null;

  /** Answers that there was nothing in time. */
  abstract timedOut(): void;

  /** The abort signal's event: the caller went away. */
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

  /** Waits no longer. */
  protected leave(): void {
    this.#polls.remove(this);
  }

  /** The answer was given. */
  protected ended(): void {
    // Most have nothing to do then.
  }

  #settle(): boolean {
    if (this.settled) return false;
    this.settled = true;
    this.#signal.removeEventListener('abort', this);
    this.ended();
    return true;
  }
}

/** What a receive call asks of whoever serves it. */
export interface ReceiveServer {
  /** See `Poll.attempt`. */
  attempt(call: ReceiveCall): number | null;
  /** The call's time is over, and it got nothing. */
  foundNothing(call: ReceiveCall): void;
  /** Hears when the call was answered, and nothing of it is on its way to the log any more. */
  readonly attempts: { over(call: ReceiveCall): void };
}

/** One receive call. A delivery that ends after it was answered gives its messages back. */
export class ReceiveCall extends WaitingCall<readonly DeliveredMessage[]> {
  readonly request: ReceiveRequest;
  /** When its client made it, as far as known, on the monotonic clock. */
  readonly madeAtMs: number;
  readonly clientId: string | null;
  readonly queueId: number | null;
  readonly filterKey: string;
  /** See {@link attemptKey}. */
  readonly attemptKey: string | null;
  /** Until then the call looks on after a look without a message; a call that does not wait has a moment for it. */
  readonly workUntilMs: number;
  /** The queue to look at first, because an answer of the same attempt took from it; null = any. */
  firstQueueId: number | null = null;
  /** Messages that it gets at most: less than it asks for when its attempt is made over and over. */
  batchSizeMax: number;
  /** The last attempt found a queue that another delivery has locked. */
  sawLocked = false;
  /** The last attempt was held back by too many unacknowledged messages. */
  sawLimit = false;
  /** Leases of the call that are being written or given back: counted up by who begins it. */
  inFlight = 0;
  readonly #server: ReceiveServer;

  /**
   * @param sinceMs when the call came, on the monotonic clock: its polling time began then
   * @param lite the topic is of type LITE: the call takes from the lite topics of its client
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
    this.request = request;
    this.madeAtMs = sinceMs - (request.ageMs ?? 0);
    this.queueId = request.queueId;
    this.batchSizeMax = request.batchSize;
    this.attemptKey = attemptKey(request);
    this.clientId = lite ? request.clientId : null;
    this.filterKey = `${request.queueId ?? ''}/${request.filter.key}`;
    this.workUntilMs = sinceMs + Math.max(request.pollingMs, WORK_MS_MIN);
    this.#server = server;
  }

  attempt(): number | null {
    return this.#server.attempt(this);
  }

  timedOut(): void {
    this.#server.foundNothing(this);
  }

  /** Nobody listens any more: what an answer still holds is left to the call that comes after this one. */
  override handleEvent(): void {
    this.leave();
    this.respond([]);
  }

  /** Its attempt is made again. Should someone listen all the same, "nothing" would be the end of the attempt's name. */
  replaced(): void {
    this.leave();
    this.failed(madeAgain());
  }

  /** One of {@link inFlight} has ended. */
  landed(): void {
    this.inFlight--;
    this.ended();
  }

  protected override ended(): void {
    if (this.settled && this.inFlight === 0) this.#server.attempts.over(this);
  }
}

/** For a call that came before another one of its attempt. */
export function madeAgain(): MqError {
  return new MqError('REQUEST_TIMEOUT', 'the call was made again under the same attempt id');
}

/** What tells an attempt from others: names of different clients may be equal. null = it has no name. */
export function attemptKey(
  attempt: Pick<ReceiveRequest, 'attemptId' | 'clientId' | 'group' | 'topic'>,
): string | null {
  const { attemptId, clientId, group, topic } = attempt;
  return attemptId === null ? null : `${attemptId}\0${clientId}\0${group}\0${topic}`;
}
