import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const MIB = 1024 * 1024;
const LOOK_INTERVAL_MS = 5_000;
/** A heap with no more than this in it may grow by GENEROUS_PERCENT. */
const SMALL_HEAP_BYTES = 64 * MIB;
/** How much a heap may grow, buffers outside it included, before it is collected. */
const GENEROUS_PERCENT = 300;
/**
 * What a larger one may grow by. Below 64 MiB: when buffers alone have grown by that much, V8 collects in a hurry, some
 * milliseconds for each new buffer, and the process stands nearly still until it is through.
 */
const ROOM_BYTES = 52 * MIB;
/** The time to go through a very large heap has to be worth it. */
const LEAST_PERCENT = 30;
/** A process that allocates no more than this between two looks is quiet. */
const QUIET_BYTES = 4 * MIB;
/** And works no longer than this: under load, too, two looks may find the heap alike. */
const QUIET_BUSY_MS = 250;
const QUIET_LOOKS = 2;
/** Memory that may stay taken while it is quiet, beyond what the last collection left in use. */
const SPARE_BYTES = 16 * MIB;
/** A larger heap is not collected here: it would hold the process up for too long. */
const COLLECTED_BYTES_MAX = 128 * MIB;

/** What the keeper looks at and does. */
export interface Heap {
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

/** What a keeper needs of it. */
interface KeptHeap extends Pick<Heap, 'setGrowthPercent' | 'collect'> {
  statistics(): Pick<ReturnType<Heap['statistics']>, 'usedBytes' | 'totalBytes'>;
  /** How long the event loop has worked so far. */
  busyMs(): number;
}

/**
 * Keeps the JavaScript heap of a broker cheap under load, and small when there is none.
 *
 * Under load a broker's heap is 10 to 25 MiB, and batches pass beside it in buffers of 100 KiB and more: V8 counts both and
 * went through the heap three times a second, a fifth of a follower's CPU. So a small heap may grow to a multiple of itself
 * before it is collected. One that has become large, of a million timers say, gets a fixed room. Left to V8, a heap of 70 MiB got
 * 10 MiB of room, which passing buffers filled in less than a second.
 *
 * When nothing is allocated nothing is collected either, and what a burst took stays taken: after two quiet looks the
 * keeper collects once.
 */
export class GcTuner {
  readonly #heap: KeptHeap;
  #growthPercent = 0;
  #busyMs = 0;
  #usedBytes: number;
  #keptBytes = 0;
  #quietLooks = 0;

  constructor(heap: KeptHeap) {
    this.#heap = heap;
    this.#usedBytes = heap.statistics().usedBytes;
  }

  /** Looks for the life of the process. */
  static start(): void {
    // V8 makes objects old at once where most from the same line of code lived long. Calls that wait for 20 s teach it that of
    // all calls: those of a millisecond then keep their messages alive, and every minor collection has to copy them.
    setFlagsFromString('--no-allocation-site-pretenuring');
    const keeper = new GcTuner({
      ...v8Heap(),
      busyMs: () => performance.eventLoopUtilization().active,
    });
    keeper.look();
    setInterval(() => keeper.look(), LOOK_INTERVAL_MS).unref();
  }

  look(): void {
    const { usedBytes, totalBytes } = this.#heap.statistics();
    this.#setGrowth(usedBytes);
    // Less than before: V8 collected, so something had been allocated.
    const grownBytes = usedBytes - this.#usedBytes;
    this.#usedBytes = usedBytes;
    const busyMs = this.#heap.busyMs() - this.#busyMs;
    this.#busyMs += busyMs;
    this.#quietLooks =
      busyMs <= QUIET_BUSY_MS && grownBytes >= 0 && grownBytes <= QUIET_BYTES
        ? this.#quietLooks + 1
        : 0;
    if (this.#quietLooks < QUIET_LOOKS || usedBytes > COLLECTED_BYTES_MAX) return;
    if (totalBytes - this.#keptBytes <= SPARE_BYTES) return;
    this.#heap.collect();
    const after = this.#heap.statistics();
    this.#usedBytes = after.usedBytes;
    this.#keptBytes = after.totalBytes;
    this.#quietLooks = 0;
  }

  #setGrowth(usedBytes: number): void {
    const forRoom = Math.max(LEAST_PERCENT, Math.round((100 * ROOM_BYTES) / usedBytes));
    const percent = usedBytes <= SMALL_HEAP_BYTES ? GENEROUS_PERCENT : forRoom;
    if (percent === this.#growthPercent) return;
    this.#growthPercent = percent;
    this.#heap.setGrowthPercent(percent);
  }
}

/** That of this process. */
export function v8Heap(): Heap {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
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
