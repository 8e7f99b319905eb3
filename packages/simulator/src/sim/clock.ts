import { type CancelTimer, type Clock, simulatedScheduler } from '@raftmq/base';
import { type SimProcess } from './event-heap.js';
import { type World } from './world.js';

/** 2024-01-01T00:00:00Z: where the wall clocks of the simulation start. */
export const WALL_START_MS = 1_704_067_200_000;

/** A real process can be preempted anywhere in a long loop, so a simulated one pauses often. */
const STEPS_PER_SLICE = 16;

/** How a node's clocks differ from the world's. */
export interface ClockSkew {
  /** Monotonic milliseconds per millisecond of the world. */
  rate: number;
  /** The offset of the wall clock from simulated time; may jump. */
  wallOffsetMs: number;
}

/**
 * The clock of one process. Monotonic time starts at an arbitrary value in each process, so that
 * code that compares values across processes fails.
 */
export class SimClock implements Clock {
  readonly scheduler = simulatedScheduler(this, STEPS_PER_SLICE);
  readonly #world: World;
  readonly #simProcess: SimProcess;
  readonly #skew: ClockSkew;
  readonly #bornAtMs: number;
  readonly #startMs: number;

  constructor(world: World, simProcess: SimProcess, skew: ClockSkew, startMs: number) {
    this.#world = world;
    this.#simProcess = simProcess;
    this.#skew = skew;
    this.#bornAtMs = world.nowMs;
    this.#startMs = startMs;
  }

  monotonicMs(): number {
    return this.#startMs + (this.#world.nowMs - this.#bornAtMs) * this.#skew.rate;
  }

  wallMs(): number {
    return Math.floor(WALL_START_MS + this.#world.nowMs + this.#skew.wallOffsetMs);
  }

  setTimer(delayMs: number, fire: () => void): CancelTimer {
    const event = this.#world.schedule(delayMs / this.#skew.rate, this.#simProcess, 'timer', fire);
    return () => {
      event.run = null;
    };
  }
}
