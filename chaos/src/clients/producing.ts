import { setTimeout as sleep } from 'node:timers/promises';
import { BULK_BYTES, type Send, type Workload } from '../history/events.js';
import { nowMs, until } from '../util/time.js';
import { bodyOf, contentOf } from './body.js';
import { DELAY_MS_MAX, nameOf, processNameOf, timed, type JobContext } from './job.js';
import { type Outgoing, type Sender } from './sdk.js';

const MESSAGE_GROUPS = 8;
/** Sends beyond this limit are skipped. */
const IN_FLIGHT_MAX = 2_000;
/** A remoting send occupies a thread. */
const REMOTING_IN_FLIGHT_MAX = 64;
const BULK_IN_FLIGHT_MAX = 16;
const TRANSACTION_MS_MAX = 300;

/** Sends at a steady rate, round-robin over the workloads, without waiting for responses. */
export class ProducerLoop {
  readonly #work: JobContext;
  readonly #sender: Sender;
  readonly #inFlight = new Set<Promise<void>>();
  /** Message groups that have no send in flight. */
  readonly #idleGroups: string[];
  readonly #timer: NodeJS.Timeout;
  readonly #bulkTimer: NodeJS.Timeout | undefined;
  readonly #bulkInFlight = new Set<Promise<void>>();
  readonly #workloads: readonly Workload[];
  #count = 0;
  #bulkCount = 0;

  static async start(work: JobContext): Promise<ProducerLoop> {
    const topics = work.workloads.map((workload) => nameOf(work.prefix, workload));
    const sender = await until('a producer to start', work.timeoutMs, () =>
      work.sdk.sender(topics, (body) => {
        const { id, decision = 'unknown', dueMs = 0 } = contentOf(body);
        work.history.add({ op: 'checked', id, atMs: nowMs() });
        return nowMs() < dueMs ? 'unknown' : decision;
      }),
    );
    return new ProducerLoop(work, sender);
  }

  private constructor(work: JobContext, sender: Sender) {
    this.#work = work;
    this.#sender = sender;
    this.#idleGroups = Array.from({ length: MESSAGE_GROUPS }, (_, i) => `${work.client}-${i}`);
    const inFlightMax = work.client === 'remoting' ? REMOTING_IN_FLIGHT_MAX : IN_FLIGHT_MAX;
    this.#workloads = work.workloads.filter((one) => one !== 'bulk');
    if (work.workloads.includes('bulk'))
      this.#bulkTimer = setInterval(
        () => this.#sendBulk(),
        (1000 * BULK_BYTES) / work.bulkBytesPerSecond,
      );
    const burst = Math.ceil(work.rate / 200);
    this.#timer = setInterval(
      () => {
        for (let i = 0; i < burst && this.#inFlight.size < inFlightMax; i++) {
          const sending: Promise<void> = this.#next().then(
            () => void this.#inFlight.delete(sending),
          );
          this.#inFlight.add(sending);
        }
      },
      (burst * 1000) / work.rate,
    );
  }

  /** Resolves when every send is in the history. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    clearInterval(this.#bulkTimer);
    await Promise.all([...this.#inFlight, ...this.#bulkInFlight]);
  }

  #sendBulk(): void {
    if (this.#bulkInFlight.size >= BULK_IN_FLIGHT_MAX) return;
    const id = `${processNameOf(this.#work)}-bulk-${this.#bulkCount++}`;
    const sending = this.#send('bulk', id, {}, { body: bodyOf({ id, isBulk: true }) });
    this.#bulkInFlight.add(sending);
    void sending.then(() => this.#bulkInFlight.delete(sending));
  }

  async #next(): Promise<void> {
    const { random } = this.#work;
    const workload = this.#workloads[this.#count % this.#workloads.length]!;
    const id = `${processNameOf(this.#work)}-${workload}-${this.#count++}`;
    switch (workload) {
      case 'transaction':
        return this.#transact(id);
      case 'delay': {
        const delayMs = random.integer(200, DELAY_MS_MAX);
        return this.#send(
          workload,
          id,
          { dueMs: nowMs() + delayMs },
          { deliverAt: new Date(Date.now() + delayMs) },
        );
      }
      case 'order':
      case 'orderly': {
        const messageGroup = this.#idleGroups.shift();
        if (messageGroup === undefined) return;
        await this.#send(workload, id, { messageGroup }, { messageGroup });
        this.#idleGroups.push(messageGroup);
        return;
      }
      default:
        return this.#send(workload, id, {}, {});
    }
  }

  async #send(
    workload: Workload,
    id: string,
    facts: Pick<Send, 'dueMs' | 'messageGroup'>,
    extra: Partial<Outgoing>,
  ): Promise<void> {
    const { client, prefix, history } = this.#work;
    const message = { topic: nameOf(prefix, workload), body: bodyOf({ id }), ...extra };
    const [call, offset = -1] = await timed(() => this.#sender.send(message), this.#isRefusal);
    const place = offset >= 0 && facts.dueMs === undefined ? { offset } : {};
    history.add({ op: 'send', client, workload, id, ...call, ...facts, ...place });
  }

  /** Sends a transaction. One in five stays undecided, to provoke a transaction check. */
  async #transact(id: string): Promise<void> {
    const { client, prefix, history, random } = this.#work;
    const decision = random.withProbability(0.7) ? 'commit' : 'rollback';
    const content = {
      id,
      decision,
      dueMs: nowMs() + random.integer(0, TRANSACTION_MS_MAX),
    } as const;
    const message = { topic: nameOf(prefix, 'transaction'), body: bodyOf(content) };
    const [call, transaction] = await timed(() => this.#sender.prepare!(message), this.#isRefusal);
    history.add({ op: 'send', client, workload: 'transaction', ...content, ...call });
    if (transaction === undefined || random.withProbability(0.2)) return;
    while (nowMs() < content.dueMs) await sleep(Math.max(1, content.dueMs - nowMs()));
    const [end] = await timed(() => transaction[decision]());
    if (end.outcome === 'ok') history.add({ op: 'decided', id, atMs: end.toMs });
  }

  readonly #isRefusal = (error: unknown): boolean =>
    this.#work.hasDefiniteErrors && this.#work.sdk.isRefusal(error);
}
