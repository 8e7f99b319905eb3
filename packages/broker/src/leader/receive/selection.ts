import { type QueueSlice } from '@raftmq/broker-store';
import { ALL_MESSAGES, passesFilter, type MessageFilter } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { type GroupConfig } from '../../messaging.js';
import { type DeliveryPlan } from '../../state/deliveries/delivery.js';
import { newDelivery, type Delivery } from '../../state/deliveries/rows.js';

/**
 * A record as far as it can be had without waiting: null when the log no longer holds it, undefined when it would have
 * to be read from disk.
 */
export type RecordAtHand = (position: number, sizeBytes: number) => Buffer | null | undefined;

/** A message that may be handed out; its record is not read yet. */
export interface Candidate {
  readonly offset: number;
  readonly position: number;
  readonly sizeBytes: number;
}

/** What one queue has for a receive call. */
export interface Selection {
  readonly retries: readonly Candidate[];
  readonly fresh: readonly Candidate[];
  /** Open offsets to be counted as consumed: the filter refuses them now, or the log no longer holds them. */
  readonly dropped: readonly number[];
  /** For the dead-letter queue; nothing else is selected then. */
  readonly exhausted: readonly number[];
  /** New offsets below were looked at. */
  readonly endOffset: number;
  /** There is something to hand out, to drop or to bury, or so much was passed over that it is worth a record. */
  readonly hasWork: boolean;
  readonly lookAgainAtMs: number;
  readonly limited: boolean;
  readonly sizeBytes: number;
  /** The call takes from no other queue: it gets a doubtful message, or left one behind; see {@link isDoubtful}. */
  readonly isLast: boolean;
  /** The filter needs to read these before it can go on; empty when it found what it was asked for, or all is read. */
  readonly unread: readonly Candidate[];
}

/** What belongs to calls that go first. */
export interface TakenBefore {
  readonly endOffset: number;
  readonly freshCount: number;
  readonly again: ReadonlySet<number>;
}

export interface SelectRequest {
  readonly consumeQueues: QueueReader;
  readonly topic: string;
  readonly queueId: number;
  readonly group: GroupConfig;
  /** What calls before this one take in the same proposal; null for the first one. Only without order. */
  readonly behind: TakenBefore | null;
  readonly filter: MessageFilter;
  readonly recordAtHand: RecordAtHand;
  /** New messages from here on have to wait; Infinity = none. */
  readonly openEnd: number;
  /** So many entries passed over are worth a record of their own. */
  readonly skipRecordMin: number;
  /** Shared by all queues that one call looks at. */
  readonly effort: Effort;
  readonly attemptId: string | null;
  readonly countMax: number;
  /** Of all records together; one is always let through when `firstAlways`. */
  readonly bytesMax: number;
  readonly firstAlways: boolean;
  readonly openMax: number;
  readonly nowMs: number;
  /** New messages come before retries in a batch of one: set now and then, so that failing ones cannot starve them. */
  readonly preferFresh: boolean;
}

/** Index entries looked at in one go. */
const SCAN_CHUNK = 256;
/** What one look costs at most, about 1 ms: index entries, and so many for each record that a filter reads. */
export const EFFORT_MAX = 20_000;
const RECORD_EFFORT = 10;
/** Records that a filter asks for at a time when they are not in memory, and their size together, one always let in. */
const READ_MAX = 64;
const READ_BYTES_MAX = 2 * 1024 * 1024;
/** So many entries passed over are worth a record of their own, where it does not matter how far the group is. */
export const SKIP_RECORD_MIN = 1_024;

/** A message that came back so often without an ack goes out alone. */
const ATTEMPTS_TOGETHER_MAX = 2;

/** How much of its share of time a look has left; used up at 0 and below. */
export interface Effort {
  left: number;
}

/**
 * Picks what may go out from one queue: what failed before takes up to half of the batch, new messages the rest, and
 * what failed the remaining room; a doubtful message goes alone. Reads the queue index; a filter on properties also reads the records of new messages,
 * and stops where they are not at hand.
 * @param delivery null = the group was never here
 * @param scanFrom where an earlier scan of new messages ended without a match; 0 without one
 */
export function select(
  request: SelectRequest,
  delivery: Delivery | null,
  scanFrom: number,
): Selection {
  const { group, nowMs, attemptId, openMax, preferFresh } = request;
  const state = delivery ?? newDelivery(group.fifo);
  const { maxAttempts } = group;
  const { behind } = request;
  const batchSize = request.countMax + (behind?.again.size ?? 0);
  const found = state.plan({ nowMs, batchSize, attemptId, maxAttempts, openMax });
  const plan = behind === null ? found : planBehind(found, behind, state, request);
  const budget = new Budget(request);
  const retries: Candidate[] = [];
  const dropped: number[] = [];
  const ordered = state.kind === 'ordered';
  let again = plan.exhausted.length > 0 ? [] : lookUp(request, plan.retries, dropped);
  const goesAlone = ({ offset }: Candidate): boolean => isDoubtful(state, offset, maxAttempts);
  const doubtful = !ordered && again.some(goesAlone);
  // Others go first now and then, and where the call has some already.
  const onlyDoubtful = doubtful && request.firstAlways && !preferFresh;
  if (doubtful) again = again.filter((candidate) => goesAlone(candidate) === onlyDoubtful);
  const countMax = onlyDoubtful ? 1 : request.countMax;
  const share = countMax === 1 ? (preferFresh ? 0 : 1) : Math.ceil(countMax / 2);
  let used = 0;
  const takeRetries = (max: number): void => {
    while (used < again.length && retries.length < max && budget.take(again[used]!)) {
      retries.push(again[used++]!);
    }
  };
  takeRetries(ordered ? countMax : share);
  const scan = new Scan(request, state, plan.newFromOffset, scanFrom);
  const newMax = plan.exhausted.length > 0 ? 0 : Math.min(plan.newMax, countMax - retries.length);
  const fresh = newMax > 0 ? scan.run(newMax, budget) : [];
  takeRetries(countMax - fresh.length);
  // An ordered batch that is handed out again ends behind its last message.
  const endOffset =
    ordered && newMax === 0 && retries.length > 0
      ? retries[retries.length - 1]!.offset + 1
      : scan.end;
  const nothing = retries.length + fresh.length + dropped.length === 0;
  if (nothing && doubtful && preferFresh && request.firstAlways)
    return select({ ...request, preferFresh: false }, delivery, scanFrom);
  const exhausted =
    nothing && scan.exhausted !== null ? [...plan.exhausted, scan.exhausted] : plan.exhausted;
  const skipped = (): boolean =>
    scan.end - state.nextOffset >= request.skipRecordMin ||
    // An ordered queue has passed a dead letter behind its last batch: other queues may wait until it is finished.
    (state.openCount === 0 && !state.quiet && scan.end > state.committedOffset) ||
    // The next scan would begin where this one did, and get no further.
    (!scan.remembers && scan.cut && scan.end > plan.newFromOffset);
  return {
    retries,
    fresh,
    dropped,
    exhausted,
    endOffset,
    hasWork: !nothing || exhausted.length > 0 || (newMax > 0 && behind === null && skipped()),
    lookAgainAtMs: plan.lookAgainAtMs,
    limited: plan.limited,
    sizeBytes: budget.usedBytes,
    isLast: doubtful || scan.metDoubtful,
    unread: nothing ? scan.unread : [],
  };
}

/**
 * Whether a message may be one that its consumers cannot read: it came back several times, or has one attempt left. Clients
 * lose all messages of an answer that they cannot read, and with them those that they could.
 */
function isDoubtful(state: Delivery, offset: number, maxAttempts: number): boolean {
  const attempts = state.history(offset)?.attempts ?? 0;
  return attempts > 0 && attempts >= Math.min(ATTEMPTS_TOGETHER_MAX, maxAttempts - 1);
}

/** What is left of a plan for a call behind others. What is exhausted is the business of the first one. */
function planBehind(
  plan: DeliveryPlan,
  behind: TakenBefore,
  state: Delivery,
  request: SelectRequest,
): DeliveryPlan {
  const room = request.openMax - state.openCount - behind.freshCount;
  return {
    ...plan,
    retries: plan.retries.filter((offset) => !behind.again.has(offset)),
    exhausted: [],
    newFromOffset: Math.max(plan.newFromOffset, behind.endOffset),
    newMax: Math.max(0, Math.min(request.countMax, room)),
  };
}

/** How much of the answer's size is left. */
class Budget {
  usedBytes = 0;
  readonly #bytesMax: number;
  #firstAlways: boolean;

  constructor(request: Pick<SelectRequest, 'bytesMax' | 'firstAlways'>) {
    this.#bytesMax = request.bytesMax;
    this.#firstAlways = request.firstAlways;
  }

  take(candidate: Candidate): boolean {
    if (!this.#firstAlways && this.usedBytes + candidate.sizeBytes > this.#bytesMax) return false;
    this.#firstAlways = false;
    this.usedBytes += candidate.sizeBytes;
    return true;
  }
}

function lookUp(
  request: SelectRequest,
  offsets: readonly number[],
  dropped: number[],
): Candidate[] {
  const found: Candidate[] = [];
  for (const offset of offsets) {
    const slice = request.consumeQueues.read(request.topic, request.queueId, offset, 1);
    // A filter on properties is asked when the record is read.
    if (slice.count === 1 && slice.fromOffset === offset && hasTag(request.filter, slice, 0)) {
      found.push(candidateOf(slice, 0));
    } else dropped.push(offset);
  }
  return found;
}

/** Whether to look at the next message, at none behind this one, at none from this one on, or at none before it is read. */
type Step = 'next' | 'last' | 'stop' | 'unread';

/** Looks at new messages, from where the group stands on. */
class Scan {
  /** Offset behind the last message looked at. */
  end: number;
  /** What has to be read before the scan can go on. */
  unread: readonly Candidate[] = [];
  /** The message that ends the scan as its attempts are used up; the delivery did not know whether the filter wants it. */
  exhausted: number | null = null;
  /** It ends with a doubtful message, or before one. */
  metDoubtful = false;
  /** The next scan may begin where this one ends. */
  readonly remembers: boolean;
  readonly #request: SelectRequest;
  readonly #state: Delivery;

  constructor(request: SelectRequest, state: Delivery, fromOffset: number, scanFrom: number) {
    this.#request = request;
    this.#state = state;
    this.remembers = state.kind === 'concurrent' || state.quiet;
    this.end = Math.max(fromOffset, this.remembers ? scanFrom : 0);
  }

  /** There was more to look at. */
  get cut(): boolean {
    return this.#request.effort.left <= 0 || this.unread.length > 0;
  }

  run(countMax: number, budget: Budget): Candidate[] {
    const { consumeQueues, topic, queueId, filter, effort } = this.#request;
    const found: Candidate[] = [];
    const chunk = filter === ALL_MESSAGES ? countMax : SCAN_CHUNK;
    while (effort.left > 0 && found.length < countMax) {
      const slice = consumeQueues.read(topic, queueId, this.end, chunk);
      if (slice.count === 0) {
        // Retention may have gone past everything that the group has seen.
        this.end = Math.max(
          this.end,
          Math.min(slice.fromOffset, consumeQueues.maxOffset(topic, queueId)),
        );
        break;
      }
      effort.left -= slice.count;
      for (let i = 0; i < slice.count && found.length < countMax; i++) {
        const step = this.#step(slice, i, found, budget);
        if (step === 'stop') return found;
        if (step === 'unread') {
          this.unread = unreadFrom(this.#request, slice, i);
          return found;
        }
        this.end = slice.fromOffset + i + 1;
        if (step === 'last') return found;
        if (filter.sql !== null && effort.left <= 0) break;
      }
    }
    return found;
  }

  /** Looks at one message; it goes to `found` when it may be handed out. */
  #step(slice: QueueSlice, i: number, found: Candidate[], budget: Budget): Step {
    const { filter, group, openEnd } = this.#request;
    if (slice.fromOffset + i >= openEnd) return 'stop';
    const state = this.#state;
    const admission =
      state.kind === 'ordered'
        ? state.admission(slice.fromOffset + i, group.maxAttempts)
        : 'deliver';
    if (admission === 'skip' || !hasTag(filter, slice, i)) return 'next';
    const passes = filter.sql === null || this.#passes(filter, slice, i);
    if (passes === undefined) return 'unread';
    if (!passes) return 'next';
    if (admission === 'stop') {
      this.exhausted = slice.fromOffset + i;
      return 'stop';
    }
    const candidate = candidateOf(slice, i);
    const alone =
      state.kind === 'ordered' && isDoubtful(state, candidate.offset, group.maxAttempts);
    this.metDoubtful = alone;
    if (alone && (found.length > 0 || !this.#request.firstAlways)) return 'stop';
    if (!budget.take(candidate)) return 'stop';
    found.push(candidate);
    return alone ? 'last' : 'next';
  }

  #passes(filter: MessageFilter, slice: QueueSlice, i: number): boolean | undefined {
    const { recordAtHand, effort } = this.#request;
    effort.left -= RECORD_EFFORT;
    const record = recordAtHand(slice.positions[i]!, slice.sizesBytes[i]!);
    if (record === undefined) return undefined;
    return record !== null && passesFilter(filter, record);
  }
}

/** The next messages that the filter has to look into. */
function unreadFrom(request: SelectRequest, slice: QueueSlice, from: number): Candidate[] {
  const unread: Candidate[] = [];
  let sizeBytes = 0;
  for (let i = from; i < slice.count && unread.length < READ_MAX; i++) {
    if (!hasTag(request.filter, slice, i)) continue;
    sizeBytes += slice.sizesBytes[i]!;
    if (unread.length > 0 && sizeBytes > READ_BYTES_MAX) break;
    unread.push(candidateOf(slice, i));
  }
  return unread;
}

export interface ScanRequest {
  readonly consumeQueues: QueueReader;
  readonly topic: string;
  readonly queueId: number;
  readonly filter: MessageFilter;
  readonly fromOffset: number;
  readonly countMax: number;
  /** Of all records together; one is always let through. */
  readonly bytesMax: number;
}

/** Picks messages of one queue without regard to any group. Reads the queue index only. */
export function scanQueue(request: ScanRequest): {
  readonly candidates: readonly Candidate[];
  /** Behind the last message looked at. */
  readonly endOffset: number;
  /** Nothing was found so far, and there is more to look at. */
  readonly more: boolean;
} {
  const { consumeQueues, topic, queueId, filter, countMax } = request;
  const candidates: Candidate[] = [];
  const budget = new Budget({ bytesMax: request.bytesMax, firstAlways: true });
  const effort = { left: EFFORT_MAX };
  const chunk = filter === ALL_MESSAGES ? countMax : SCAN_CHUNK;
  let endOffset = request.fromOffset;
  while (effort.left > 0) {
    const slice = consumeQueues.read(topic, queueId, endOffset, chunk);
    if (slice.count === 0) return { candidates, endOffset, more: false };
    effort.left -= slice.count;
    for (let i = 0; i < slice.count; i++) {
      if (hasTag(filter, slice, i)) {
        const candidate = candidateOf(slice, i);
        if (candidates.length === countMax || !budget.take(candidate))
          return { candidates, endOffset, more: false };
        candidates.push(candidate);
      }
      endOffset = slice.fromOffset + i + 1;
    }
    if (candidates.length === countMax && filter.tagHashes === null) break;
  }
  return { candidates, endOffset, more: candidates.length === 0 };
}

function candidateOf(slice: QueueSlice, i: number): Candidate {
  return {
    offset: slice.fromOffset + i,
    position: slice.positions[i]!,
    sizeBytes: slice.sizesBytes[i]!,
  };
}

function hasTag(filter: MessageFilter, slice: QueueSlice, i: number): boolean {
  return filter.tagHashes === null || filter.tagHashes.has(slice.tagHashes[i]!);
}
