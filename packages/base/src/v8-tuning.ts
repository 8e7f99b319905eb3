/*
 * All code that depends on the internals of V8. `RAFTMQ_NO_V8_TUNING` disables every flag and forced
 * collection, except the `gc()` that the memory watermark needs. The launcher loads this file as a
 * bundle of its own, before a program, so it imports only modules of Node.js.
 */
import { performance } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { measureMemory, runInNewContext } from 'node:vm';

type Environment = Readonly<Record<string, string | undefined>>;

const isDisabled = (environment: Environment): boolean =>
  Boolean(environment['RAFTMQ_NO_V8_TUNING']);

/**
 * Postpones V8's memory reducer, which discards the optimized code of an idle broker (ADR 0054).
 * Call it before loading the broker's bundle, because that already schedules the reducer.
 */
export function postponeMemoryReducer(environment: Environment): void {
  if (isDisabled(environment)) return;
  setFlagsFromString(`--gc-memory-reducer-start-delay-ms=${2 ** 31 - 1}`);
}

/** Trades speed for a small heap, in a process that shares its machine with a broker. */
export function keepHeapSmall(environment: Environment): void {
  if (isDisabled(environment)) return;
  // By default, V8 lets the heap grow to four times its live size before it collects.
  setFlagsFromString('--heap-growing-percent=30');
  setFlagsFromString('--semi-space-growth-factor=1');
  // A minor collection would otherwise take a second core, which a broker may need.
  setFlagsFromString('--no-parallel-scavenge');
}

const MIB = 1024 * 1024;
const CHECK_INTERVAL_MS = 5_000;
/** How much a small heap may grow, buffers outside it included, before it is collected. */
const GENEROUS_PERCENT = 300;
/**
 * The growth allowed for a larger heap. It must stay below 64 MiB: once buffers alone grow by that
 * much, V8 spends milliseconds on marking for each new buffer, and the process nearly stalls.
 */
const GROWTH_BYTES = 52 * MIB;
/** The minimum growth, which amortizes the cost of marking a very large heap. */
const LEAST_PERCENT = 30;
/** The process is idle if it allocates at most this much between two checks. */
const QUIET_BYTES = 4 * MIB;
/** Idleness also requires little CPU time: under load, two checks may see the same heap size. */
const QUIET_BUSY_MS = 250;
const IDLE_CHECKS = 2;
/** How much the heap may exceed its size after the last idle collection. */
const SPARE_BYTES = 16 * MIB;

/** The young generation is collected whenever the log has grown by this much. */
const YOUNG_LOG_BYTES = 8 * MIB;

/** The heap statistics and controls. */
export interface V8Heap {
  statistics(): {
    /** In use, garbage included. */
    readonly usedBytes: number;
    /** Taken from the system. */
    readonly totalBytes: number;
    /** With more in use the process ends. */
    readonly limitBytes: number;
    /** Outside the heap, and held by it. */
    readonly buffersBytes: number;
  };
  setGrowthPercent(percent: number): void;
  /** Collects all garbage, at once: some 20 ms for a heap of 20 MiB. */
  collect(): void;
}

/** The part of the heap that `GcTuner` uses. */
interface TunedHeap extends Pick<V8Heap, 'setGrowthPercent'> {
  /** Collects the young generation. */
  collectYoung(): void;
  /** Collects all garbage but keeps the optimized code, and then calls `done`. */
  collect(done: () => void): void;
  statistics(): Pick<ReturnType<V8Heap['statistics']>, 'usedBytes' | 'totalBytes'>;
  /** How long the event loop has worked so far. */
  busyMs(): number;
}

/**
 * Tunes V8's garbage collector for little CPU under load and a small heap when idle.
 *
 * Under load the heap is 10 to 25 MiB, while batches pass through buffers of 100 KiB and more. V8
 * counts both, and by default ran three major collections per second, a fifth of a follower's CPU.
 * So a small heap may grow to a multiple of its size between collections, and a large one (a
 * million timers, say) by a fixed amount.
 *
 * The launcher postpones V8's own collections of an idle process, so the tuner starts one after
 * two idle checks (ADR 0054).
 */
export class GcTuner {
  readonly #heap: TunedHeap;
  #growthPercent = 0;
  #busyMs = 0;
  #usedBytes: number;
  #keptBytes = 0;
  #idleChecks = 0;
  #youngLogBytes = 0;

  constructor(heap: TunedHeap) {
    this.#heap = heap;
    this.#usedBytes = heap.statistics().usedBytes;
  }

  /** Starts tuning, for the lifetime of the process. Returns null if tuning is disabled. */
  static start(environment: Environment): GcTuner | null {
    if (isDisabled(environment)) return null;
    // V8 pretenures objects from allocation sites whose objects lived long. Long polls make it
    // pretenure all calls; short calls then keep their messages alive through minor collections.
    setFlagsFromString('--no-allocation-site-pretenuring');
    const gc = exposedGc();
    const tuner = new GcTuner({
      ...v8Heap(),
      collectYoung: () => gc({ type: 'minor' }),
      collect: (done) => void collectKeepingCode().then(done),
      busyMs: () => performance.eventLoopUtilization().active,
    });
    tuner.check();
    setInterval(() => tuner.check(), CHECK_INTERVAL_MS).unref();
    return tuner;
  }

  /**
   * Frees the buffers of written entries early. V8 would wait for 32 MiB of buffers, and a fast path
   * creates too few objects to cause a collection sooner (ADR 0054).
   */
  logWritten(sizeBytes: number): void {
    this.#youngLogBytes += sizeBytes;
    if (this.#youngLogBytes < YOUNG_LOG_BYTES) return;
    this.#youngLogBytes = 0;
    this.#heap.collectYoung();
  }

  check(): void {
    const { usedBytes, totalBytes } = this.#heap.statistics();
    this.#setGrowth(usedBytes);
    // Less than before: V8 collected, so something had been allocated.
    const grownBytes = usedBytes - this.#usedBytes;
    this.#usedBytes = usedBytes;
    const busyMs = this.#heap.busyMs() - this.#busyMs;
    this.#busyMs += busyMs;
    this.#idleChecks =
      busyMs <= QUIET_BUSY_MS && grownBytes >= 0 && grownBytes <= QUIET_BYTES
        ? this.#idleChecks + 1
        : 0;
    if (this.#idleChecks === 0) return;
    if (totalBytes - this.#keptBytes <= SPARE_BYTES) return;
    if (this.#idleChecks < IDLE_CHECKS) {
      // V8 shrinks the young generation only if little was allocated since the previous collection.
      this.#heap.collectYoung();
      this.#usedBytes = this.#heap.statistics().usedBytes;
      return;
    }
    this.#idleChecks = 0;
    this.#heap.collect(() => {
      const after = this.#heap.statistics();
      this.#usedBytes = after.usedBytes;
      this.#keptBytes = after.totalBytes;
    });
  }

  #setGrowth(usedBytes: number): void {
    const fixedGrowth = Math.max(LEAST_PERCENT, Math.round((100 * GROWTH_BYTES) / usedBytes));
    const percent = Math.min(GENEROUS_PERCENT, fixedGrowth);
    if (percent === this.#growthPercent) return;
    this.#growthPercent = percent;
    this.#heap.setGrowthPercent(percent);
  }
}

/**
 * Runs a major collection that keeps the optimized code.
 *
 * While no call is in flight, the hidden classes of a call's objects have no instances. `gc()` frees
 * them, and with them all code that was optimized for them. An incremental collection retains them,
 * and `measureMemory` is the only API that starts one.
 */
export async function collectKeepingCode(): Promise<void> {
  // The first call warns that the API is experimental, in a line that is not a log record.
  const emitWarning = process.emitWarning.bind(process);
  process.emitWarning = () => undefined;
  let measured: Promise<unknown>;
  try {
    measured = measureMemory({ execution: 'eager' });
  } finally {
    process.emitWarning = emitWarning;
  }
  await measured;
}

function exposedGc(): (options?: { readonly type: 'minor' }) => void {
  setFlagsFromString('--expose-gc');
  return runInNewContext('gc') as () => void;
}

/** The heap of this process. */
export function v8Heap(): V8Heap {
  const collect = exposedGc();
  return {
    statistics: () => {
      const heap = getHeapStatistics();
      return {
        usedBytes: heap.used_heap_size,
        totalBytes: heap.total_heap_size,
        limitBytes: heap.heap_size_limit,
        buffersBytes: heap.external_memory,
      };
    },
    setGrowthPercent: (percent) => setFlagsFromString(`--heap-growing-percent=${percent}`),
    collect: () => collect(),
  };
}

/** V8 decides the size of a class's instances when it creates the seventh. */
const DECIDING_INSTANCES = 7;

/**
 * Keeps the instances of a class with many fields fast (ADR 0054).
 *
 * V8 sizes instances by the hidden classes that exist when it creates the seventh. If a major
 * garbage collection has just freed them, it reserves no space for fields. Every later instance
 * with more than about 12 private fields then becomes a hash table, for the life of the process.
 * A keeper prevents that by retaining the first instance until the size is decided.
 *
 * Use one for each such class whose instances are short-lived.
 */
export class LayoutKeeper {
  readonly #kept: object[] = [];
  #count = 0;

  /** Call it in the constructor, with `this`. */
  created(instance: object): void {
    if (this.#count > DECIDING_INSTANCES) return;
    if (this.#count === 0) this.#kept.push(instance);
    if (++this.#count > DECIDING_INSTANCES) this.#kept.pop();
  }
}
