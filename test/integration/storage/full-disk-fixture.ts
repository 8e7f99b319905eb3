import { randomBytes } from 'node:crypto';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type Producer, type SimpleConsumer, type Finding } from '@raftmq/client';
import { shiftedClock } from '../../harness/clocks.js';
import { createCluster, type Cluster, type ClusterOptions } from '../../harness/index.js';

export const MIB = 1024 ** 2;
/** Settings with which a full disk is noticed quickly. Segments have their default size. */
const SETTINGS = { segmentSizeBytes: '1GiB', diskCheckIntervalMs: '100' };

/** Clients that fill the topic `orders` of a broker group. */
export class Filler {
  readonly admin: AdminClient;
  readonly producer: Producer;
  /** The acknowledged messages. */
  sent = 0;
  readonly #cluster: Cluster;

  constructor(cluster: Cluster, producer: Producer) {
    this.#cluster = cluster;
    this.admin = cluster.admin;
    this.producer = producer;
  }

  /** @returns the error if the send is refused for lack of disk space; otherwise null */
  async send(): Promise<string | null> {
    try {
      await this.producer.send({ topic: 'orders', body: randomBytes(256 * 1024) });
      this.sent++;
      return null;
    } catch (error) {
      if (!errorText(error).includes('disk')) throw error;
      return errorText(error);
    }
  }

  /** Sends until the broker refuses the topic, and returns its error. */
  async fill(): Promise<string> {
    for (;;) {
      const refusal = await this.send();
      if (refusal?.includes('topic orders') === true) return refusal;
    }
  }

  /** Sends a message, and fails if it is refused. */
  readonly request = (): Promise<unknown> => this.producer.send({ topic: 'orders', body: 'paid' });

  /** Waits until a send succeeds. */
  async resumes(): Promise<void> {
    await waitFor(async () => (await this.send()) === null, 'sends resume');
  }

  consumer(group: string, topic = 'orders'): Promise<SimpleConsumer> {
    return this.#cluster.simpleConsumer({ subscriptions: { [topic]: '*' }, group, awaitMs: 1_000 });
  }

  /** Waits until `doctor` reports one of the codes. */
  finding(...codes: string[]): Promise<Finding> {
    return waitFor(
      async () =>
        (await this.admin.cluster.diagnose()).findings.find((one) => codes.includes(one.code)),
      `doctor reports ${codes.join(' or ')}`,
    );
  }

  async minOffset(): Promise<number> {
    return (await this.admin.topics.describe('orders'))[0]!.queues[0]!.minOffset;
  }
}

/** Starts a broker group on simulated disks, with the topic `orders`. */
export async function startWithDisks(totalBytes = 32 * MIB, options: ClusterOptions = {}) {
  const clock = shiftedClock();
  const settings = { ...SETTINGS, ...options.settings };
  const cluster = await createCluster({ ...options, settings, inject: { clock } });
  for (const node of cluster.brokers()) node.disk = { totalBytes };
  await cluster.start();
  await cluster.createTopic('orders');
  const checker = { check: () => 'unknown' as const };
  const producer = await cluster.producer({ topics: ['orders'], attemptsMax: 1, checker });
  return { cluster, clock, broker: cluster.node(), filler: new Filler(cluster, producer) };
}
