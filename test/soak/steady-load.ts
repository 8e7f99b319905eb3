/**
 * A load that goes on while something is done to a cluster, and says afterwards what clients noticed of it.
 *
 *   const load = await SteadyLoad.start({ endpoints });
 *   await load.phase('before', () => pause(10_000));
 *   await load.phase('change', change);
 *   process.exitCode = judge(await load.finish(), 'before') ? 0 : 1;
 */
import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { AdminClient, Producer, PushConsumer } from '@raftmq/client';

/** Each is read by a consumer group of its name. */
const NORMAL = 'steady-normal';
const ORDERED = 'steady-ordered';
const MESSAGE_GROUPS = 64;
const BODY_BYTES = 256;
const TICK_MS = 2;
/** What has not come when nothing came for so long is lost: longer than a lease of a push consumer. */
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
  /** Why, for each send that failed. */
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

/** Sends by the clock, whether answers come or not. Messages are numbered; the odd ones are ordered. */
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
  #held: Promise<unknown> | null = null;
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
          batchListener: async (messages) => {
            await this.#held;
            for (const one of messages) this.#consumed(one.body.readUInt32BE(0), one.messageGroup);
          },
        }),
    );
  }

  /** Makes its topics and consumer groups, and begins. Sends outside of phases are checked, but not timed. */
  static async start(options: SteadyLoadOptions): Promise<SteadyLoad> {
    const { endpoints, messagesPerSecond = 1_000 } = options;
    const admin = new AdminClient({ endpoints });
    try {
      for (const name of [NORMAL, ORDERED]) {
        const fifo = name === ORDERED;
        const type = fifo ? 'FIFO' : 'NORMAL';
        await admin.putTopic({ name, type, queues: 4, permission: 6 }, false);
        await admin.putGroup({ name, fifo, maxAttempts: 1_000 }, false);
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

  /** Consumers finish nothing until `until` is settled: a backlog grows. */
  holdConsumers(until: Promise<unknown>): void {
    this.#held = until.catch(() => undefined);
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
  const sorted = Float64Array.from(latenciesMs).sort();
  const at = (share: number): number => sorted[Math.ceil(sorted.length * share) - 1] ?? NaN;
  return { name, durationMs, sends: sorted.length, p50Ms: at(0.5), p99Ms: at(0.99), maxMs: at(1) };
}

/**
 * Prints a report.
 * @param calm names of phases in which nothing was done to the cluster; the middle one is the yardstick, of two the slower
 * @returns whether no send failed, nothing was lost or out of order, and no other phase has more than twice the p99 of the yardstick
 */
export function check(report: LoadReport, ...calm: readonly [string, ...string[]]): boolean {
  const { phases, acknowledged, failures, lost, outOfOrder, repeated } = report;
  const calmP99sMs = calm.map((name) => phases.find((one) => one.name === name)!.p99Ms);
  const calmMs = calmP99sMs.sort((a, b) => a - b)[calm.length >> 1]!;
  const width = Math.max(...phases.map(({ name }) => name.length));
  const isFast = phases.every(({ name, p99Ms }) => calm.includes(name) || p99Ms <= 2 * calmMs);
  const passed = isFast && failures.length + lost + outOfOrder === 0;
  const lines = [
    ...phases.map(
      ({ name, durationMs, sends, p50Ms, p99Ms, maxMs }) =>
        `${name.padEnd(width)}  ${(durationMs / 1_000).toFixed(1)} s, ${sends} sends: p50 ${p50Ms.toFixed(1)} ms, ` +
        `p99 ${p99Ms.toFixed(1)} ms (${(p99Ms / calmMs).toFixed(2)} of calm), longest ${maxMs.toFixed(0)} ms`,
    ),
    ...[...new Set(failures)].slice(0, 5).map((reason) => `a send failed: ${reason}`),
    `${passed ? 'passed' : 'FAILED'}: ${acknowledged} acknowledged, ${failures.length} sends failed, ${lost} lost, ` +
      `${outOfOrder} out of order, ${repeated} consumed again; p99 ${isFast ? 'at most' : 'more than'} doubled`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
  return passed;
}
