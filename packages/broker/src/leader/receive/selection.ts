import { type GroupMs } from '@raftmq/base';
import { type QueueSlice } from '@raftmq/broker-store';
import { ALL_MESSAGES, FilterSlice, type MessageFilter } from '@raftmq/protocol';
import { type QueueReader } from '../../state/lite/delivery-queues.js';
import { type GroupConfig } from '../../messaging.js';
import { type DeliveryPlan } from '../../state/deliveries/delivery.js';
import { newDelivery, type Delivery } from '../../state/deliveries/rows.js';
import { isLiteQueueId } from '../../state/lite/lite-queue-ids.js';
import { planInOrder } from './lite-order.js';
import { isSuspect, mayJoinSuspects } from './suspects.js';

/**
 * Returns a record without I/O: null if the log no longer has it, undefined if it must be read from
 * disk.
 */
export type CachedRecordLookup = (position: number, sizeBytes: number) => Buffer | null | undefined;

/** A message that may be delivered. Its record has not been read yet. */
export interface Candidate {
  readonly offset: number;
  readonly position: number;
  readonly sizeBytes: number;
}

/** The messages selected from one queue for a receive call. */
export interface Selection {
  readonly retries: readonly Candidate[];
  readonly fresh: readonly Candidate[];
  /** Unacknowledged offsets to count as consumed, because they are now filtered out or deleted. */
  readonly dropped: readonly number[];
  /** Offsets for the dead-letter queue. If there are any, nothing else is selected. */
  readonly exhausted: readonly number[];
  /** New messages below this offset were scanned. */
  readonly endOffset: number;
  /** Whether there are messages to deliver, drop or dead-letter, or enough skipped ones to log. */
  readonly hasWork: boolean;
  readonly recheckAtMs: GroupMs;
  readonly limited: boolean;
  readonly sizeBytes: number;
  /** Whether the call must not read more queues, because this one has a suspect. */
  readonly isLast: boolean;
  /** Records that must be read from disk before the filter can continue. */
  readonly unread: readonly Candidate[];
  /** Whether the filter needs several slices for the first of them, which may be in memory. */
  readonly isInterrupted: boolean;
  /** The part of {@link SelectRequest.suspectCredit} that the selection spends. */
  readonly spentCredit: number;
}

/** The messages taken by earlier calls in the same proposal. */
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
  /** What earlier calls in the same proposal take; null for the first call and for FIFO queues. */
  readonly behind: TakenBefore | null;
  readonly filter: MessageFilter;
  readonly cachedRecordLookup: CachedRecordLookup;
  /**
   * New messages at or after this offset may not be delivered yet; Infinity if there is no limit.
   */
  readonly openEnd: number;
  /** The number of skipped messages from which the progress is written to the log. */
  readonly skipRecordMin: number;
  /** The scan budget, shared by all queues of one call. */
  readonly scanBudget: ScanBudget;
  readonly attemptId: string | null;
  readonly countMax: number;
  /** The limit for all records together. With `firstAlways`, the first record may exceed it. */
  readonly bytesMax: number;
  readonly firstAlways: boolean;
  readonly openMax: number;
  readonly nowMs: GroupMs;
  /** Puts new messages before retries. Set periodically, so that retries cannot starve them. */
  readonly preferFresh: boolean;
  /** The number of suspects that may join the first one; see suspects.ts. */
  readonly suspectCredit: number;
}

/** ConsumeQueue entries read at a time. */
const SCAN_CHUNK = 256;
/** The budget of one scan, 1 to 4 ms. A ConsumeQueue entry costs 1, and a filter its estimated time. */
export const SCAN_BUDGET = 20_000;
/** For a record that is not in memory. */
const RECORD_SCAN_COST = 10;
const FILTER_NS_PER_UNIT = 200;
/** The count and size limits for one disk read by a filter. At least one record is read. */
const READ_MAX = 64;
const READ_BYTES_MAX = 2 * 1024 * 1024;
/** The default for {@link SelectRequest.skipRecordMin}, used when nothing awaits the progress. */
export const SKIP_RECORD_MIN = 1_024;

/** The remaining scan budget; exhausted at 0 or below. */
export class ScanBudget {
  left = SCAN_BUDGET;
  #slice: FilterSlice | null = null;

  /** See `FilterSlice.passes`. */
  passes(filter: MessageFilter, record: Buffer): boolean | undefined {
    const slice = (this.#slice ??= new FilterSlice());
    const { spentNs } = slice;
    const passes = slice.passes(filter, record);
    this.left -= Math.ceil((slice.spentNs - spentNs) / FILTER_NS_PER_UNIT);
    return passes;
  }
}

/**
 * Selects the messages to deliver from one queue. Retries take up to half of the batch, new
 * messages take the rest, and further retries fill any space left. Suspected poison messages get a
 * batch of their own.
 *
 * Reads the ConsumeQueue. An SQL filter also reads the records of new messages, and stops at the
 * first record that is not in memory, or that needs more than one slice.
 * @param delivery null if the group has never consumed from this queue
 * @param scanFrom where an earlier scan of new messages ended without a match, or 0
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
  const wanted = { nowMs, batchSize, attemptId, maxAttempts, openMax };
  const found = isLiteQueueId(request.queueId)
    ? planInOrder(state, wanted, (offset) => isSuspect(state, offset, maxAttempts))
    : state.plan(wanted);
  const plan = behind === null ? found : planBehind(found, behind, state, request);
  const budget = new Budget(request);
  const retries: Candidate[] = [];
  const dropped: number[] = [];
  const ordered = state.kind === 'ordered';
  let again = plan.exhausted.length > 0 ? [] : lookUp(request, plan.retries, dropped);
  const needsOwnBatch = ({ offset }: Candidate): boolean => isSuspect(state, offset, maxAttempts);
  const hasPoison = !ordered && again.some(needsOwnBatch);
  // Other messages go first periodically, and whenever the call already has messages.
  const onlyPoison = hasPoison && request.firstAlways && !preferFresh;
  if (hasPoison) again = again.filter((candidate) => needsOwnBatch(candidate) === onlyPoison);
  if (onlyPoison) again = batchOfSuspects(request, state, again);
  const { countMax } = request;
  const retriesMax = countMax === 1 ? (preferFresh ? 0 : 1) : Math.ceil(countMax / 2);
  let used = 0;
  const takeRetries = (max: number): void => {
    while (used < again.length && retries.length < max && budget.take(again[used]!)) {
      retries.push(again[used++]!);
    }
  };
  takeRetries(ordered || onlyPoison ? countMax : retriesMax);
  const scan = new Scan(request, state, plan.newFromOffset, scanFrom);
  const takesNew = plan.exhausted.length === 0 && !onlyPoison;
  const newMax = takesNew ? Math.min(plan.newMax, countMax - retries.length) : 0;
  const fresh = newMax > 0 ? scan.run(newMax, budget) : [];
  takeRetries(countMax - fresh.length);
  // A redelivered FIFO batch ends after its last message.
  const endOffset =
    ordered && newMax === 0 && retries.length > 0
      ? retries[retries.length - 1]!.offset + 1
      : scan.end;
  const nothing = retries.length + fresh.length + dropped.length === 0;
  if (nothing && hasPoison && preferFresh && request.firstAlways)
    return select({ ...request, preferFresh: false }, delivery, scanFrom);
  const exhausted =
    nothing && scan.exhausted !== null ? [...plan.exhausted, scan.exhausted] : plan.exhausted;
  const skipped = (): boolean =>
    scan.end - state.nextOffset >= request.skipRecordMin ||
    // A FIFO queue skipped a dead letter, or an expired batch that is now deleted or filtered.
    // Other queues may wait for that.
    (ordered && !state.quiet && scan.end > state.committedOffset) ||
    // Without a record, the next scan would start at the same offset and make no progress.
    (!scan.remembers && scan.cut && scan.end > plan.newFromOffset);
  return {
    retries,
    fresh,
    dropped,
    exhausted,
    endOffset,
    hasWork: !nothing || exhausted.length > 0 || (newMax > 0 && behind === null && skipped()),
    recheckAtMs: plan.recheckAtMs,
    limited: plan.limited,
    sizeBytes: budget.usedBytes,
    isLast: hasPoison || scan.stoppedAtPoison,
    unread: nothing ? scan.unread : [],
    isInterrupted: scan.isInterrupted,
    spentCredit: onlyPoison ? retries.length - 1 : 0,
  };
}

/** The suspects for one response. A poison message that has just returned must not go first again. */
function batchOfSuspects(
  { group, countMax, suspectCredit }: SelectRequest,
  state: Delivery,
  suspects: readonly Candidate[],
): Candidate[] {
  const mayJoin = ({ offset }: Candidate): boolean =>
    mayJoinSuspects(state, offset, group.maxAttempts);
  const lastAtMs = ({ offset }: Candidate): GroupMs => state.history(offset)!.lastAtMs;
  const oldest = suspects.reduce((a, b) => (lastAtMs(b) < lastAtMs(a) ? b : a));
  if (suspectCredit === 0 || !mayJoin(oldest)) return [oldest];
  return suspects.filter(mayJoin).slice(0, Math.min(countMax, 1 + suspectCredit));
}

/** The part of a plan left for a call that joins others. The first call handles dead letters. */
function planBehind(
  plan: DeliveryPlan,
  behind: TakenBefore,
  state: Delivery,
  request: SelectRequest,
): DeliveryPlan {
  const capacity = request.openMax - state.openCount - behind.freshCount;
  return {
    ...plan,
    retries: plan.retries.filter((offset) => !behind.again.has(offset)),
    exhausted: [],
    newFromOffset: Math.max(plan.newFromOffset, behind.endOffset),
    newMax: Math.max(0, Math.min(request.countMax, capacity)),
  };
}

/** Tracks the size of a response against its limit. */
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
    // An SQL filter is applied later, when the record is loaded.
    if (slice.count === 1 && slice.fromOffset === offset && hasTag(request.filter, slice, 0)) {
      found.push(candidateOf(slice, 0));
    } else dropped.push(offset);
  }
  return found;
}

/**
 * How the scan continues: with the next message, by ending after this message, by ending before it,
 * or by reading its record first.
 */
type Step = 'next' | 'last' | 'stop' | 'unread';

/** Scans the new messages of a queue, starting at the consumer group's position. */
class Scan {
  /** The offset after the last scanned message. */
  end: number;
  /** Records that must be read from disk before the scan can continue. */
  unread: readonly Candidate[] = [];
  isInterrupted = false;
  /** The offset of a message that matches the filter but has no attempts left. It ends the scan. */
  exhausted: number | null = null;
  /** Whether the scan ended at or just before a suspected poison message. */
  stoppedAtPoison = false;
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

  /** Whether the scan stopped early, for lack of budget or of records in memory. */
  get cut(): boolean {
    return this.#request.scanBudget.left <= 0 || this.unread.length > 0;
  }

  run(countMax: number, budget: Budget): Candidate[] {
    const { consumeQueues, topic, queueId, filter, scanBudget, openEnd } = this.#request;
    const found: Candidate[] = [];
    const chunk = filter === ALL_MESSAGES ? countMax : SCAN_CHUNK;
    while (scanBudget.left > 0 && found.length < countMax) {
      const slice = consumeQueues.read(topic, queueId, this.end, chunk);
      const { searchCost = 0 } = slice;
      scanBudget.left -= searchCost;
      if (slice.count === 0 && searchCost > 0) {
        if (slice.fromOffset >= openEnd) break;
        this.end = slice.fromOffset;
        continue;
      }
      if (slice.count === 0) {
        // Retention may have deleted all messages up to and past the group's position.
        this.end = Math.max(
          this.end,
          Math.min(slice.fromOffset, consumeQueues.maxOffset(topic, queueId)),
        );
        break;
      }
      scanBudget.left -= slice.count;
      for (let i = 0; i < slice.count && found.length < countMax; i++) {
        const step = this.#step(slice, i, found, budget);
        if (step === 'stop') return found;
        if (step === 'unread') {
          this.unread = this.isInterrupted
            ? [candidateOf(slice, i)]
            : unreadFrom(this.#request, slice, i);
          return found;
        }
        this.end = slice.fromOffset + i + 1;
        if (step === 'last') return found;
        if (filter.sql !== null && scanBudget.left <= 0) break;
      }
    }
    return found;
  }

  /** Examines one message, and adds it to `found` if it can be delivered. */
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
    const isAlone =
      state.kind === 'ordered' && isSuspect(state, candidate.offset, group.maxAttempts);
    this.stoppedAtPoison = isAlone;
    if (isAlone && (found.length > 0 || !this.#request.firstAlways)) return 'stop';
    if (!budget.take(candidate)) return 'stop';
    found.push(candidate);
    return isAlone ? 'last' : 'next';
  }

  #passes(filter: MessageFilter, slice: QueueSlice, i: number): boolean | undefined {
    const { cachedRecordLookup, scanBudget } = this.#request;
    const record = cachedRecordLookup(slice.positions[i]!, slice.sizesBytes[i]!);
    if (record === undefined || record === null) {
      scanBudget.left -= RECORD_SCAN_COST;
      return record === null ? false : undefined;
    }
    const passes = scanBudget.passes(filter, record);
    this.isInterrupted = passes === undefined;
    return passes;
  }
}

/** The next batch of records that the SQL filter needs from disk. */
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
  /** The limit for all records together. The first record may exceed it. */
  readonly bytesMax: number;
}

/** Selects messages from one queue regardless of delivery state. Reads only the ConsumeQueue. */
export function scanQueue(request: ScanRequest): {
  readonly candidates: readonly Candidate[];
  /** The offset after the last scanned message. */
  readonly endOffset: number;
  /** Whether the scan ran out of budget before it found a message. */
  readonly more: boolean;
} {
  const { consumeQueues, topic, queueId, filter, countMax } = request;
  const candidates: Candidate[] = [];
  const budget = new Budget({ bytesMax: request.bytesMax, firstAlways: true });
  const scanBudget = { left: SCAN_BUDGET };
  const chunk = filter.tagHashes === null ? countMax : SCAN_CHUNK;
  let endOffset = request.fromOffset;
  while (scanBudget.left > 0) {
    const slice = consumeQueues.read(topic, queueId, endOffset, chunk);
    if (slice.count === 0) return { candidates, endOffset, more: false };
    scanBudget.left -= slice.count;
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
