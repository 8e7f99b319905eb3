/*
 * A constant load that runs while a test changes a cluster, and then reports the failures, losses,
 * reordering and latency that clients saw. Call `SteadyLoad.start`, wrap each period in `phase`,
 * and pass the result of `finish` to `check`.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { AdminClient, Producer, PushConsumer } from '@raftmq/client';
import { percentile } from '../percentile.js';

/** Each is read by a consumer group of its name. */
const NORMAL = 'steady-normal';
const ORDERED = 'steady-ordered';
const MESSAGE_GROUPS = 64;
const BODY_BYTES = 256;
const TICK_MS = 2;
/** After this long without a delivery, missing messages count as lost. It exceeds a push lease. */
const SILENCE_MS = 70_000;

interface SteadyLoadOptions {
  readonly endpoints: string;
  /** Half of them normal, half of them ordered. Default 1,000. */
  readonly messagesPerSecond?: number;
}

interface PhaseReport {
  readonly name: string;
  readonly durationMs: number;
  readonly sends: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

interface LoadReport {
  readonly phases: readonly PhaseReport[];
  readonly acknowledged: number;
  /** The error of each failed send. */
  readonly failures: readonly string[];
  /** Acknowledged, and never consumed. */
  readonly lost: number;
  /** Acknowledged, and first consumed after a later one of their message group. */
  readonly outOfOrder: number;
  /** Consumed more than once, which is allowed. */
  readonly repeated: number;
}

interface Phase {
  durationMs: number;
  readonly latenciesMs: number[];
}

/** Sends at a fixed rate, without waiting for responses. Odd-numbered messages are FIFO. */
export class SteadyLoad {
  readonly #producer: Producer;
  readonly #consumers: readonly PushConsumer[];
  readonly #phases = new Map<string, Phase>();
  readonly #failures = new Map<number, string>();
  /** Sent, and neither failed nor consumed. */
  readonly #awaited = new Set<number>();
  readonly #overtaken: number[] = [];
  /** Highest number consumed, by message group. */
  readonly #newest = new Map<string, number>();
  #phase: Phase | null = null;
  #timer: NodeJS.Timeout | undefined;
  #sent = 0;
  #repeated = 0;

  private constructor(endpoints: string) {
    this.#producer = new Producer({ endpoints, topics: [NORMAL, ORDERED] });
    this.#consumers = [NORMAL, ORDERED].map(
      (name) =>
        new PushConsumer({
          endpoints,
          group: name,
          subscriptions: { [name]: '*' },
          batchListener: (messages) => {
            for (const one of messages) this.#consumed(one.body.readUInt32BE(0), one.messageGroup);
          },
        }),
    );
  }

  /** Creates the topics and groups, and starts. Sends outside a phase are checked but not timed. */
  static async start(options: SteadyLoadOptions): Promise<SteadyLoad> {
    const { endpoints, messagesPerSecond = 1_000 } = options;
    const admin = new AdminClient({ endpoints });
    try {
      for (const name of [NORMAL, ORDERED]) {
        const fifo = name === ORDERED;
        const type = fifo ? 'FIFO' : 'NORMAL';
        await admin.topics.createOrUpdate({ name, type, queues: 4, permission: 6 });
        await admin.consumerGroups.createOrUpdate({ name, fifo, maxAttempts: 1_000 });
      }
    } finally {
      admin.close();
    }
    const load = new SteadyLoad(endpoints);
    await Promise.all([load.#producer, ...load.#consumers].map((client) => client.start()));
    const startedAtMs = performance.now();
    load.#timer = setInterval(() => {
      const due = ((performance.now() - startedAtMs) * messagesPerSecond) / 1_000;
      while (load.#sent < due) void load.#send(load.#sent++);
    }, TICK_MS);
    return load;
  }

  /** Times the sends that begin while `work` runs. Phases of one name are added up. */
  async phase<T>(name: string, work: () => Promise<T>): Promise<T> {
    const phase = this.#phases.get(name) ?? { durationMs: 0, latenciesMs: [] };
    this.#phases.set(name, (this.#phase = phase));
    const startedAtMs = performance.now();
    try {
      return await work();
    } finally {
      phase.durationMs += performance.now() - startedAtMs;
      this.#phase = null;
    }
  }

  /** Stops sending, waits for the consumers, and closes all clients. */
  async finish(): Promise<LoadReport> {
    clearInterval(this.#timer);
    await this.#producer.close(SILENCE_MS);
    for (let silentMs = 0; this.#awaited.size > 0 && silentMs < SILENCE_MS;) {
      const before = this.#awaited.size;
      await pause(100);
      silentMs = this.#awaited.size === before ? silentMs + 100 : 0;
    }
    await Promise.all(this.#consumers.map((consumer) => consumer.close()));
    return {
      phases: [...this.#phases].map(([name, phase]) => summarize(name, phase)),
      acknowledged: this.#sent - this.#failures.size,
      failures: [...this.#failures.values()],
      lost: this.#awaited.size,
      outOfOrder: this.#overtaken.filter((number) => !this.#failures.has(number)).length,
      repeated: this.#repeated,
    };
  }

  async #send(number: number): Promise<void> {
    const body = Buffer.alloc(BODY_BYTES);
    body.writeUInt32BE(number);
    const messageGroup = `group-${(number >> 1) % MESSAGE_GROUPS}`;
    const place = number % 2 === 0 ? { topic: NORMAL } : { topic: ORDERED, messageGroup };
    const phase = this.#phase;
    const startedAtMs = performance.now();
    this.#awaited.add(number);
    try {
      await this.#producer.send({ ...place, body });
    } catch (error) {
      this.#awaited.delete(number);
      this.#failures.set(number, errorText(error));
    }
    phase?.latenciesMs.push(performance.now() - startedAtMs);
  }

  #consumed(number: number, messageGroup: string | null): void {
    if (!this.#awaited.delete(number)) {
      if (!this.#failures.has(number)) this.#repeated++;
    } else if (messageGroup !== null) {
      if (number < (this.#newest.get(messageGroup) ?? 0)) this.#overtaken.push(number);
      else this.#newest.set(messageGroup, number);
    }
  }
}

function summarize(name: string, { durationMs, latenciesMs }: Phase): PhaseReport {
  const at = (share: number): number => percentile(latenciesMs, share);
  return {
    name,
    durationMs,
    sends: latenciesMs.length,
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    maxMs: at(1),
  };
}

/**
 * Prints a report.
 *
 * @param calm the phases without a cluster change; their median (of two, the slower) is the
 * baseline of the latencies
 * @returns whether no send failed, and no message was lost or reordered
 */
export function check(report: LoadReport, ...calm: readonly [string, ...string[]]): boolean {
  const { phases, acknowledged, failures, lost, outOfOrder, repeated } = report;
  const calmP99sMs = calm.map((name) => phases.find((one) => one.name === name)!.p99Ms);
  const calmMs = calmP99sMs.sort((a, b) => a - b)[calm.length >> 1]!;
  const width = Math.max(...phases.map(({ name }) => name.length));
  const passed = failures.length + lost + outOfOrder === 0;
  const lines = [
    ...phases.map(
      ({ name, durationMs, sends, p50Ms, p99Ms, maxMs }) =>
        `${name.padEnd(width)}  ${(durationMs / 1_000).toFixed(1)} s, ${sends} sends: p50 ${p50Ms.toFixed(1)} ms, ` +
        `p99 ${p99Ms.toFixed(1)} ms (${(p99Ms / calmMs).toFixed(2)} of calm), longest ${maxMs.toFixed(0)} ms`,
    ),
    ...[...new Set(failures)].slice(0, 5).map((reason) => `a send failed: ${reason}`),
    `${passed ? 'passed' : 'FAILED'}: ${acknowledged} acknowledged, ${failures.length} sends failed, ${lost} lost, ` +
      `${outOfOrder} out of order, ${repeated} consumed again`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
  return passed;
}
