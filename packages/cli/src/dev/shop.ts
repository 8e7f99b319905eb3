import { setTimeout as pause } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import {
  AdminClient,
  type ClientOptions,
  type MessageListener,
  type MessageView,
  Producer,
  PushConsumer,
  RejectedMessage,
  SimpleConsumer,
} from '@raftmq/client';

const ORDERS = 'shop-orders';
const SHIPMENTS = 'shop-shipments';
const PAYMENTS = 'shop-payments';
const REMINDERS = 'shop-reminders';
const TOPIC_TYPES = {
  [ORDERS]: 'NORMAL',
  [SHIPMENTS]: 'FIFO',
  [PAYMENTS]: 'TRANSACTION',
  [REMINDERS]: 'DELAY',
} as const;
const RETENTION = { retentionMs: 24 * 3_600_000, retentionBytes: 256 * 1024 * 1024 };
const SLOW_GROUP = 'shop-analytics';
const SLOW_MESSAGE_MS = 600;

const CUSTOMERS = [
  'Ada Lovelace',
  '李明',
  'Grace Hopper',
  '王芳',
  'Alan Turing',
  'Sofía Ruiz',
  '陈静',
];
const REGIONS = ['eu', 'cn', 'us'];
const PRODUCTS = [
  { sku: 'TEA-100', name: 'Green tea', priceCents: 890 },
  { sku: 'CUP-210', name: 'Stoneware cup', priceCents: 1450 },
  { sku: 'POT-330', name: 'Cast iron teapot', priceCents: 5900 },
  { sku: 'BOX-040', name: 'Gift box', priceCents: 350 },
];

const orderNumberOf = ({ keys }: MessageView): number => Number(keys[0]?.replace('order-', ''));

/** Fails now and then: some orders succeed on a retry, and a few become dead letters. */
const billing: MessageListener = (message) => {
  const number = orderNumberOf(message);
  if (number % 53 === 7) throw new RejectedMessage('the card has expired');
  if (number % 89 === 20) throw new RejectedMessage('the billing address is missing');
  if (number % 131 === 30 || (number % 17 === 3 && message.deliveryAttempt === 1))
    throw new Error('the payment provider timed out');
};

const succeed: MessageListener = () => pause(20);

const GROUPS = [
  { name: 'shop-billing', topic: ORDERS, filter: '*', listener: billing },
  { name: 'shop-express', topic: ORDERS, filter: 'express', listener: succeed },
  { name: 'shop-warehouse', topic: SHIPMENTS, filter: '*', listener: succeed },
  { name: 'shop-ledger', topic: PAYMENTS, filter: '*', listener: succeed },
  { name: 'shop-mailer', topic: REMINDERS, filter: '*', listener: succeed },
];

/**
 * The demo limits its topics and consumes as its groups, so they must not belong to an application.
 * It recognizes an earlier run by those limits.
 * @throws MqError PRECONDITION_FAILED
 */
async function requireOwnNames({ topics, consumerGroups }: AdminClient): Promise<void> {
  const taken: string[] = [];
  for (const name of Object.keys(TOPIC_TYPES)) {
    const topic = await topics.inspect(name).catch(nullIfMissing);
    if (topic === null) continue;
    const { retentionMs, retentionBytes } = topic.retention;
    if (retentionMs === RETENTION.retentionMs && retentionBytes === RETENTION.retentionBytes)
      return;
    taken.push(`topic ${name}`);
  }
  for (const name of [...GROUPS.map((group) => group.name), SLOW_GROUP])
    if ((await consumerGroups.inspect(name).catch(nullIfMissing)) !== null)
      taken.push(`consumer group ${name}`);
  if (taken.length === 0) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `${taken[0]} exists and may belong to an application, whose messages the demo would drop; delete it, or use another cluster`,
  );
}

/** While a broker group is down, a name that the others do not have fails as HA_NOT_AVAILABLE. */
function nullIfMissing(error: unknown): null {
  const codes = ['TOPIC_NOT_FOUND', 'CONSUMER_GROUP_NOT_FOUND', 'HA_NOT_AVAILABLE'];
  if (isMqError(error) && codes.includes(error.code)) return null;
  throw error;
}

/** The producers and consumers of a small shop, with every common message type and problem. */
export class Shop {
  readonly #options: ClientOptions;
  readonly #producer: Producer;
  readonly #consumers: (PushConsumer | SimpleConsumer)[] = [];
  #nextOrder = 1001;
  #closed = false;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#producer = new Producer({
      ...options,
      topics: Object.keys(TOPIC_TYPES),
      checker: { check: () => 'commit' },
    });
  }

  /** Creates the topics and groups, and starts the clients. */
  async open(): Promise<void> {
    await this.#createResources();
    const slow = new SimpleConsumer({
      ...this.#options,
      group: SLOW_GROUP,
      subscriptions: { [ORDERS]: '*' },
    });
    this.#consumers.push(
      slow,
      ...GROUPS.map(
        ({ name: group, topic, filter, listener }) =>
          new PushConsumer({
            ...this.#options,
            group,
            subscriptions: { [topic]: filter },
            listener,
          }),
      ),
    );
    await Promise.all([this.#producer, ...this.#consumers].map((client) => client.start()));
    void this.#consumeSlowly(slow);
  }

  async #createResources(): Promise<void> {
    const admin = new AdminClient(this.#options);
    const retryPolicy = { kind: 'list', waitsMs: [2_000, 5_000] } as const;
    try {
      await requireOwnNames(admin);
      for (const [name, type] of Object.entries(TOPIC_TYPES)) {
        await admin.topics.createOrUpdate({ name, type, queues: 4, permission: 6 });
        await admin.topics.setRetention(name, RETENTION);
      }
      for (const { name, topic } of [...GROUPS, { name: SLOW_GROUP, topic: ORDERS }]) {
        const fifo = topic === SHIPMENTS;
        await admin.consumerGroups.createOrUpdate({ name, fifo, maxAttempts: 3, retryPolicy });
      }
    } finally {
      admin.close();
    }
  }

  async #consumeSlowly(consumer: SimpleConsumer): Promise<void> {
    while (!this.#closed) {
      try {
        const messages = await consumer.receive(1, 30_000);
        await pause(SLOW_MESSAGE_MS);
        await consumer.ackAll(messages);
      } catch {
        await pause(SLOW_MESSAGE_MS);
      }
    }
  }

  /** Sends an order, its payment, the steps of its shipment, and sometimes a reminder. */
  async placeOrder(): Promise<void> {
    const number = this.#nextOrder++;
    const keys = [`order-${number}`];
    const customer = CUSTOMERS[number % CUSTOMERS.length]!;
    const item = { ...PRODUCTS[number % PRODUCTS.length]!, quantity: 1 + (number % 3) };
    const totalCents = item.priceCents * item.quantity;
    // An ID with more digits than a double can hold, as many order systems have.
    const id = 7_300_000_000_000_000_000n + BigInt(number);
    const json = (fields: object): string => `{"orderId":${id},${JSON.stringify(fields).slice(1)}`;
    const producer = this.#producer;
    await producer.send({
      topic: ORDERS,
      keys,
      tag: number % 5 === 0 ? 'express' : 'standard',
      properties: { region: REGIONS[number % REGIONS.length]!, totalCents: `${totalCents}` },
      body: json({ customer, items: [item], totalCents, placedAt: new Date() }),
    });
    const payment = producer.beginTransaction({ recoveryMs: 120_000 });
    await producer.send(
      { topic: PAYMENTS, keys, tag: 'paid', body: json({ totalCents }) },
      payment,
    );
    if (number % 41 === 0) return payment.rollback();
    // A few payments stay open until the broker checks them.
    if (number % 47 !== 0) await payment.commit();
    for (const tag of ['picked', 'shipped']) {
      const body = json({ status: tag });
      await producer.send({ topic: SHIPMENTS, keys, tag, messageGroup: keys[0]!, body });
    }
    if (number % 10 !== 0) return;
    const delayMs = (1 + ((number / 10) % 15)) * 60_000;
    await producer.send({
      topic: REMINDERS,
      keys,
      tag: 'review',
      delayMs,
      body: json({ customer }),
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    await Promise.allSettled([this.#producer, ...this.#consumers].map((client) => client.close()));
  }
}
