import { AdminClient, type ReplicaUse } from '@raftmq/client';
import { type ParsedOptions } from '../command.js';
import { addressesOf, securityOf } from '../connection.js';
import { type Output } from '../output.js';
import { type LoadRecorder } from './recorder.js';

const SLICE_MS = 1_000;

/** The resource use of one broker process over all samples. */
interface Use {
  readonly leads: boolean;
  readonly cpuMs: number;
  readonly longestPauseMs: number;
  readonly slices: number;
}

/**
 * Prints benchmark progress every second. Samples the brokers meanwhile, and at the end prints the
 * CPU use and longest event loop pause of each.
 */
export class Progress {
  readonly #output: Output;
  readonly #recorder: LoadRecorder;
  readonly #admin: AdminClient;
  readonly #uses = new Map<string, Use>();
  readonly #startMs = performance.now();
  readonly #timer: NodeJS.Timeout;
  readonly #watching: Promise<void>;
  #lastMs = this.#startMs;
  #over = false;

  constructor(options: ParsedOptions, output: Output, recorder: LoadRecorder) {
    const watches = options.choice('watch', ['brokers', 'nothing']) === 'brokers';
    this.#output = output;
    this.#recorder = recorder;
    this.#admin = new AdminClient({ ...addressesOf(options), ...securityOf(options) });
    this.#timer = setInterval(() => {
      const nowMs = performance.now();
      output.note(recorder.progress(nowMs - this.#startMs, nowMs - this.#lastMs));
      this.#lastMs = nowMs;
    }, SLICE_MS);
    this.#watching = watches ? this.#watch() : Promise.resolve();
  }

  /** Stops reporting and returns the elapsed milliseconds. */
  async stop(): Promise<number> {
    const elapsedMs = performance.now() - this.#startMs;
    clearInterval(this.#timer);
    this.#over = true;
    await this.#watching;
    this.#admin.close();
    const perMs = this.#recorder.ok / elapsedMs;
    for (const [name, { leads, cpuMs, slices, longestPauseMs }] of [...this.#uses].sort()) {
      const cores = cpuMs / (slices * SLICE_MS);
      const each = perMs === 0 ? '' : `, ${((cores * 1_000) / perMs).toFixed(1)} µs a message`;
      this.#output.note(
        `${name}${leads ? ' (leader)' : ''}: CPU ${(cores * 100).toFixed(0)} %${each}; ` +
          `longest pause ${longestPauseMs.toFixed(1)} ms`,
      );
    }
    return elapsedMs;
  }

  /** Samples until the benchmark ends or the request fails, as with a proxy. */
  async #watch(): Promise<void> {
    while (!this.#over) {
      const uses = await this.#admin.replicas
        .measure({ durationMs: SLICE_MS })
        .catch((): readonly ReplicaUse[] => []);
      if (uses.length === 0) return;
      for (const { brokerGroup, nodeId, leads, cpuMs, longestPauseMs } of uses) {
        const name = `${brokerGroup}-${nodeId}`;
        const before = this.#uses.get(name);
        this.#uses.set(name, {
          leads,
          cpuMs: (before?.cpuMs ?? 0) + cpuMs,
          longestPauseMs: Math.max(before?.longestPauseMs ?? 0, longestPauseMs),
          slices: (before?.slices ?? 0) + 1,
        });
      }
    }
  }
}
