import { assert, type GroupMs, Heap, type HeapItem } from '@raftmq/base';
import { timerKey, timerKeyFrom, timerOfKey } from '@raftmq/broker-store/schema';
import { type ColdRows } from '../../state/tables/cold-rows.js';
import { type StoredTimer, type TimerName, type TimersRow } from '../../state/tables/timers-row.js';

/** How far ahead timers are loaded. */
const AHEAD_MS = 5_000;
/** The next timers are prefetched when the end of the window is this close. */
const PREFETCH_MS = 2_500;
/** The maximum number of timers per disk read. */
const LOAD_COUNT_MAX = 1_024;
const EMPTY = Buffer.alloc(0);

/** A timer in memory. It is not in the heap while it is being fired or recalled. */
export interface WaitingTimer extends TimerName, HeapItem {
  /** The delayed message; empty for a placeholder that a recall created. */
  record: Buffer;
}

/** Timers ordered by due time. */
class TimerHeap extends Heap<WaitingTimer> {
  protected override isBefore(a: TimerName, b: TimerName): boolean {
    return isBefore(a, b);
  }
}

export interface TimerWindowOptions {
  readonly cold: ColdRows;
  readonly timers: TimersRow;
  readonly countMax: number;
  readonly bytesMax: number;
}

/**
 * The leader's in-memory window of the timers that are due next. All other timers are stored only
 * in cold rows.
 *
 * now |--- in memory ---| end |--- only on disk ---| maximum delay
 *
 * Every timer before the end is either in the heap or claimed for firing or recall. The end
 * advances as rows are loaded, and moves back when the memory limit is exceeded; evicted timers are
 * loaded again later.
 */
export class TimerWindow {
  /** The total size of their messages. */
  bytes = 0;
  readonly #options: TimerWindowOptions;
  #heap = new TimerHeap();
  /** Timers in memory by id, claimed ones included. */
  readonly #known = new Map<number, WaitingTimer>();
  /** The number of known timers whose message is in memory, which excludes placeholders. */
  #held = 0;
  #end: TimerName = { dueMs: 0, id: 0 };
  /** Incremented by every reset, to invalidate loads in progress. */
  #epoch = 0;
  #loading = false;
  /** During a load: the earliest timer that was not kept in memory. The window must end there. */
  #floor: TimerName | null = null;
  /** During a load: timers that have ended but may still appear in the rows being read. */
  readonly #over = new Set<number>();

  constructor(options: TimerWindowOptions) {
    this.#options = options;
  }

  /** Timers in memory. */
  get size(): number {
    return this.#known.size;
  }

  /** The due time of the next unclaimed timer; Infinity if there is none in memory. */
  get nextDueMs(): GroupMs {
    return this.#heap.peek()?.dueMs ?? Infinity;
  }

  /** When the next load is due; Infinity if all timers are in memory or the window is full. */
  get nextLoadMs(): GroupMs {
    if (this.#loading || this.#complete || !this.#hasCapacity) return Infinity;
    return this.#end.dueMs - PREFETCH_MS;
  }

  /** Empties the window, so that it is loaded again from disk. */
  reset(): void {
    this.#epoch++;
    this.#heap = new TimerHeap();
    this.#known.clear();
    this.#over.clear();
    this.#held = 0;
    this.bytes = 0;
    this.#end = { dueMs: 0, id: 0 };
    this.#loading = false;
    this.#floor = null;
  }

  /** Called when a timer was stored. */
  put(effects: StoredTimer): void {
    if (isBefore(effects, this.#end)) {
      this.#add({ dueMs: effects.dueMs, id: effects.id, record: effects.record, heapIndex: -1 });
      this.#shrink();
    } else if (this.#loading) this.#lowerFloor(effects);
  }

  /** Called when a timer has fired or was recalled. Returns it if it was in memory. */
  over(id: number): WaitingTimer | undefined {
    if (this.#loading) this.#over.add(id);
    const timer = this.#known.get(id);
    if (timer !== undefined) this.#forget(timer);
    return timer;
  }

  /** Claims the next timer when it is due. */
  claimDue(nowMs: GroupMs): WaitingTimer | null {
    return this.nextDueMs > nowMs ? null : this.#heap.pop()!;
  }

  /**
   * Claims a timer exclusively until it is {@link release}d or ends. The timer may be in memory, on
   * disk only, or already gone.
   * @returns null if the timer is already claimed
   */
  claim(name: TimerName): WaitingTimer | null {
    const known = this.#known.get(name.id);
    if (known === undefined) {
      const timer = { dueMs: name.dueMs, id: name.id, record: EMPTY, heapIndex: -1 };
      this.#known.set(name.id, timer);
      return timer;
    }
    if (known.heapIndex < 0) return null;
    this.#heap.remove(known);
    return known;
  }

  /** Releases a claimed timer that may still be pending. Does nothing if the timer has ended. */
  release(timer: WaitingTimer): void {
    if (this.#known.get(timer.id) !== timer) return;
    assert(timer.heapIndex < 0, 'only a claimed timer is released');
    if (timer.record !== EMPTY && isBefore(timer, this.#end)) this.#heap.push(timer);
    else this.#forget(timer);
  }

  /**
   * Loads the timers that are due soon.
   * @returns a promise if a disk read was started, otherwise null
   */
  cover(nowMs: GroupMs): Promise<void> | null {
    if (this.#loading) return null;
    if (this.#complete) {
      if (this.#end.dueMs < nowMs + AHEAD_MS) this.#end = { dueMs: nowMs + AHEAD_MS, id: 0 };
      return null;
    }
    if (!this.#hasCapacity || this.#end.dueMs - PREFETCH_MS > nowMs) return null;
    return this.#load(nowMs + AHEAD_MS);
  }

  /** Whether all pending timers are in memory. */
  get #complete(): boolean {
    return this.#held === this.#options.timers.pending;
  }

  get #hasCapacity(): boolean {
    const { countMax, bytesMax } = this.#options;
    return this.#heap.size * 2 <= countMax && this.bytes * 2 <= bytesMax;
  }

  async #load(beforeMs: GroupMs): Promise<void> {
    const { cold, timers, countMax, bytesMax } = this.#options;
    const epoch = this.#epoch;
    this.#loading = true;
    this.#floor = null;
    this.#over.clear();
    const countLeft = Math.min(countMax - this.#heap.size, LOAD_COUNT_MAX);
    let bytesLeft = bytesMax - this.bytes;
    // Omit the byte limit if it cannot be reached: with a limit, the store reads only a few rows
    // per event loop turn.
    if (countLeft * timers.recordBytesMax <= bytesLeft) bytesLeft = Infinity;
    const from = timerKey(this.#end.dueMs, this.#end.id);
    try {
      const rows = await cold.range(from, timerKeyFrom(beforeMs), countLeft, bytesLeft);
      if (epoch !== this.#epoch) return;
      for (const row of rows) bytesLeft -= row.value.length;
      const last = rows.length === 0 ? null : timerOfKey(rows[rows.length - 1]!.key);
      const all = rows.length < countLeft && bytesLeft >= timers.recordBytesMax;
      let end =
        last === null || all ? { dueMs: beforeMs, id: 0 } : { dueMs: last.dueMs, id: last.id + 1 };
      // The cast undoes type narrowing: the field may have been set during the await.
      const floor = this.#floor as TimerName | null;
      if (floor !== null && isBefore(floor, end)) end = floor;
      this.#end = end;
      for (const { key, value } of rows) {
        const name = timerOfKey(key);
        if (!isBefore(name, end)) break;
        if (this.#over.has(name.id)) continue;
        const known = this.#known.get(name.id);
        if (known === undefined)
          this.#add({ dueMs: name.dueMs, id: name.id, record: value, heapIndex: -1 });
        else if (known.record === EMPTY) this.#hold(known, value);
      }
    } finally {
      if (epoch === this.#epoch) {
        this.#loading = false;
        this.#floor = null;
        this.#over.clear();
      }
    }
  }

  #add(timer: WaitingTimer): void {
    assert(!this.#known.has(timer.id), 'a timer is in memory once');
    this.#known.set(timer.id, timer);
    this.#hold(timer, timer.record);
    this.#heap.push(timer);
  }

  #hold(timer: WaitingTimer, record: Buffer): void {
    timer.record = record;
    this.#held++;
    this.bytes += record.length;
  }

  #forget(timer: WaitingTimer): void {
    this.#heap.remove(timer);
    this.#known.delete(timer.id);
    if (timer.record === EMPTY) return;
    this.#held--;
    this.bytes -= timer.record.length;
  }

  /** Evicts the later half of the timers if a limit is exceeded. At least one timer stays. */
  #shrink(): void {
    const { countMax, bytesMax } = this.#options;
    if (this.#heap.size < 2) return;
    if (this.#heap.size <= countMax && this.bytes <= bytesMax) return;
    const inOrder = [...this.#heap.values()].sort((a, b) => (isBefore(a, b) ? -1 : 1));
    const dropped = inOrder.slice(Math.floor(inOrder.length / 2));
    for (const timer of dropped) this.#forget(timer);
    this.#moveBack(dropped[0]!);
  }

  /** Moves the end of the window back to `name`, unless it is already there or earlier. */
  #moveBack(name: TimerName): void {
    if (this.#loading) this.#lowerFloor(name);
    if (!isBefore(name, this.#end)) return;
    this.#end = { dueMs: name.dueMs, id: name.id };
    const later = [...this.#heap.values()].filter((timer) => !isBefore(timer, name));
    for (const timer of later) this.#forget(timer);
  }

  #lowerFloor(name: TimerName): void {
    if (this.#floor === null || isBefore(name, this.#floor)) {
      this.#floor = { dueMs: name.dueMs, id: name.id };
    }
  }
}

/** Orders timers by due time, then in the order in which they were sent. */
function isBefore(a: TimerName, b: TimerName): boolean {
  return a.dueMs === b.dueMs ? a.id < b.id : a.dueMs < b.dueMs;
}
