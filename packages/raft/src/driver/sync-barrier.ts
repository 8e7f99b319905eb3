import { RingQueue } from '@raftmq/base';
import { type Message } from '../core/types.js';

/** A step with disk writes, and what to release when they are durable. */
export interface HeldStep {
  /** Number of this step's writes still in flight. */
  pending: number;
  readonly messages: readonly Message[];
  /** Whether this step saves term and vote. */
  readonly saves: boolean;
  /** Last index appended in this step, 0 without appends. */
  readonly appendedThrough: number;
  /** The core's term right after the step. */
  readonly term: number;
}

/**
 * Holds back votes and acknowledgments until the writes of their step, and of every earlier step,
 * are durable.
 *
 *   step:      41      42        43
 *   disk:    writing  durable  durable
 *   held:     ack      vote      ack      all three are sent, in order, once 41 is durable
 */
export class SyncBarrier {
  readonly #steps = new RingQueue<HeldStep>();
  readonly #release: (step: HeldStep) => void;

  /** @param release called once per step, in order; may call `enter` */
  constructor(release: (step: HeldStep) => void) {
    this.#release = release;
  }

  /** Steps that wait for their own disk work or for an earlier step's. */
  get size(): number {
    return this.#steps.size;
  }

  /** Adds a step that has started `pending` writes. Report each write with {@link done}. */
  enter(step: HeldStep): void {
    if (step.pending === 0 && this.#steps.size === 0) this.#release(step);
    else this.#steps.push(step);
  }

  /** One write of `step` is durable. */
  done(step: HeldStep): void {
    step.pending--;
    for (
      let head = this.#steps.peek();
      head !== undefined && head.pending === 0;
      head = this.#steps.peek()
    ) {
      this.#steps.shift();
      this.#release(head);
    }
  }

  /** Discards all held steps, because the process is stopping and must send nothing more. */
  clear(): void {
    this.#steps.clear();
  }
}
