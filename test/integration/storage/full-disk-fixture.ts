import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach } from '@jest/globals';
import { errorText, systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { AdminClient, Producer, SimpleConsumer, type Finding } from '@raftmq/client';
import { simulatedDisks, startBroker } from '../local-group.js';

export const MIB = 1024 ** 2;
/** Settings with which a full disk is noticed quickly. Segments have their default size. */
export const FULL_DISK_FLAGS = { segmentSizeBytes: '1GiB', diskCheckIntervalMs: '100' };

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** Runs `close` after the test, in reverse order. */
export function afterTest(close: () => unknown): void {
  closing.push(close);
}

/** Clients that fill the topic `orders` of a broker group. */
export class Filler {
  readonly admin: AdminClient;
  readonly producer: Producer;
  /** The acknowledged messages. */
  sent = 0;
  readonly #endpoints: string;
  readonly #body: Buffer;

  private constructor(endpoints: string, bodyBytes: number) {
    this.#endpoints = endpoints;
    this.#body = randomBytes(bodyBytes);
    this.admin = new AdminClient({ endpoints });
    const checker = { check: () => 'unknown' as const };
    this.producer = new Producer({ endpoints, topics: ['orders'], attemptsMax: 1, checker });
    afterTest(() => this.admin.close());
  }

  static async start(endpoints: string, bodyBytes = 256 * 1024): Promise<Filler> {
    const filler = new Filler(endpoints, bodyBytes);
    await filler.admin.topics.create({ name: 'orders', type: 'NORMAL', queues: 1, permission: 6 });
    await filler.producer.start();
    afterTest(() => filler.producer.close());
    return filler;
  }

  /** @returns the error if the send is refused for lack of disk space; otherwise null */
  async send(): Promise<string | null> {
    try {
      await this.producer.send({ topic: 'orders', body: this.#body });
      this.sent++;
      return null;
    } catch (error) {
      if (!errorText(error).includes('disk')) throw error;
      return errorText(error);
    }
  }

  /** Sends until the broker refuses, and returns its error. */
  async fill(): Promise<string> {
    for (;;) {
      const refusal = await this.send();
      if (refusal !== null) return refusal;
    }
  }

  /** Waits until a send succeeds. */
  async resumes(): Promise<void> {
    await waitFor(async () => (await this.send()) === null, 'sends resume', 60_000);
  }

  async consumer(group: string, topic = 'orders'): Promise<SimpleConsumer> {
    const subscriptions = { [topic]: '*' };
    const endpoints = this.#endpoints;
    const consumer = new SimpleConsumer({ endpoints, subscriptions, group, awaitMs: 1_000 });
    await consumer.start();
    afterTest(() => consumer.close());
    return consumer;
  }

  /** Waits until `doctor` reports the code. */
  finding(code: string): Promise<Finding> {
    return waitFor(
      async () => (await this.admin.cluster.diagnose()).findings.find((one) => one.code === code),
      `doctor reports ${code}`,
      30_000,
    );
  }

  async minOffset(): Promise<number> {
    return (await this.admin.topics.describe('orders'))[0]!.queues[0]!.minOffset;
  }
}

/** A single broker on a simulated disk, with a clock that the test can advance. */
export class SmallBroker {
  readonly dataDir = mkdtempSync(join(tmpdir(), 'raftmq-full-disk-'));
  aheadMs = 0;
  #broker!: Broker;

  constructor(totalBytes = 32 * MIB, otherBytes = 0) {
    simulatedDisks.set(this.dataDir, { totalBytes, otherBytes });
    afterTest(() => rmSync(this.dataDir, { recursive: true, force: true }));
  }

  async start(flags: Readonly<Record<string, string>> = {}): Promise<Filler> {
    const clock = {
      ...systemClock,
      wallMs: () => systemClock.wallMs() + this.aheadMs,
      monotonicMs: () => systemClock.monotonicMs() + this.aheadMs,
    };
    const { dataDir } = this;
    const broker = await startBroker({ ...FULL_DISK_FLAGS, ...flags, dataDir }, clock);
    this.#broker = broker;
    afterTest(() => broker.stop());
    await waitFor(() => broker.role.writable, 'the broker accepts writes');
    return Filler.start(`127.0.0.1:${broker.grpcPort}`);
  }

  stop(): Promise<void> {
    return this.#broker.stop();
  }

  /** The value of a metric's first sample that starts with `name`; NaN if there is none. */
  async metric(name: string): Promise<number> {
    const response = await fetch(`http://127.0.0.1:${this.#broker.metricsPort}/metrics`);
    const line = (await response.text()).split('\n').find((one) => one.startsWith(name));
    return Number(line?.split(' ').at(-1));
  }
}
