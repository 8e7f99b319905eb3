/* One cluster of a round trip, with a producer and a consumer of each protocol. */
import { hash, randomUUID } from 'node:crypto';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, MessageView, type Producer, type MessageInput } from '@raftmq/client';
import {
  encodeSendPart,
  formatProperties,
  protocolLimits,
  READ_WRITE,
  sysFlag,
  type StoredMessage,
} from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../../harness/index.js';
import { type TestRemotingClient } from '../../../harness/remoting-client.js';
import { compressions, plainBody, type Content, type Send, type TopicPlan } from './messages.js';

/** The broker adds the region, the delivery time and the like to a message. */
const REMOTING_PROPERTIES_BYTES = protocolLimits.storedPropertiesSizeBytesMax - 200;
const FILLER = 'filler';
const DELAY_MS = 50;

/** What the consumers of both protocols get from one queue, in order. */
export interface QueueView {
  readonly queue: string;
  readonly grpc: readonly Seen[];
  readonly remoting: readonly Seen[];
}

/** A message without the fields that name its position, or the broker that stores it. */
export interface Seen extends Readonly<Record<string, unknown>> {
  readonly messageId: string;
}

export class Side {
  readonly cluster: Cluster;
  readonly admin: AdminClient;
  /** By broker group. */
  readonly remoting: ReadonlyMap<string, TestRemotingClient>;

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.admin = cluster.admin;
    this.remoting = new Map(cluster.brokers().map((node) => [node.group, cluster.remoting(node)]));
  }

  static async start(): Promise<Side> {
    return new Side(await startCluster({ groups: 2, settings: { autoCreateTopic: true } }));
  }

  /** Deletes all topics, so that the next run does not copy them again. */
  async clear(): Promise<void> {
    const names = new Set((await this.admin.topics.list()).map(({ topic }) => topic.name));
    await Promise.all([...names].map((name) => this.admin.topics.delete(name)));
  }

  /** Creates the topic, sends its traffic, and waits until every message is in a queue. */
  async fill(name: string, plan: TopicPlan): Promise<string> {
    const { type, queues, namespace, sends } = plan;
    const topic = namespace === '' ? name : `${namespace}%${name}`;
    await this.admin.topics.create({ name: topic, type, queues, permission: READ_WRITE });
    const producer = await this.cluster.producer({ namespace, checker: { check: () => 'commit' } });

    try {
      for (const send of sends)
        if (send.protocol === 'grpc') await sendGrpc(producer, name, send);
        else await this.#sendRemoting(topic, queues, send);
    } finally {
      await producer.close();
    }
    const sent = sends.flatMap(({ messages }) => messages).length;
    await waitFor(async () => (await this.stored(topic)) === sent, `${topic} has ${sent} messages`);
    return topic;
  }

  async stored(topic: string): Promise<number> {
    const queues = (await this.admin.topics.describe(topic)).flatMap((one) => one.queues);
    return queues.reduce((total, { minOffset, maxOffset }) => total + maxOffset - minOffset, 0);
  }

  /** Reads every queue of a topic over both protocols. */
  async read(topic: string): Promise<QueueView[]> {
    const consumer = await this.cluster.pullConsumer({ group: 'readers' });
    const views: QueueView[] = [];
    try {
      for (const { brokerGroup, queues } of await this.admin.topics.describe(topic))
        for (const { queueId, minOffset, maxOffset } of queues) {
          const grpc: Seen[] = [];
          if (maxOffset > minOffset) consumer.assign([{ topic, brokerName: brokerGroup, queueId }]);
          while (grpc.length < maxOffset - minOffset)
            grpc.push(...(await consumer.poll(1_000)).map(seenByGrpc));
          const remoting = await this.pull(brokerGroup, topic, queueId, minOffset, maxOffset);
          const queue = `${brokerGroup}/${queueId}`;
          views.push({ queue, grpc, remoting: remoting.map(seenByRemoting) });
        }
    } finally {
      await consumer.close();
    }
    return views.sort((a, b) => a.queue.localeCompare(b.queue));
  }

  async pull(
    brokerGroup: string,
    topic: string,
    queueId: number,
    fromOffset: number,
    endOffset: number,
    consumerGroup = 'readers',
  ): Promise<StoredMessage[]> {
    const messages: StoredMessage[] = [];
    while (fromOffset + messages.length < endOffset) {
      const fields = { consumerGroup, queueId, queueOffset: fromOffset + messages.length };
      messages.push(...(await this.remoting.get(brokerGroup)!.pull(topic, fields)));
    }
    return messages;
  }

  async #sendRemoting(topic: string, queues: number, send: Send): Promise<void> {
    const { kind, choice, messages } = send;
    const client = [...this.remoting.values()][choice % this.remoting.size]!;
    const { encode, sysFlag: compression } = compressions[send.compression];
    const parts = messages.map((content) => {
      const properties = new Map(Object.entries(content.properties)).set('UNIQ_KEY', randomUUID());
      if (content.tag !== undefined) properties.set('TAGS', content.tag);
      if (content.keys.length > 0) properties.set('KEYS', content.keys.join(' '));
      if (kind === 'ordered') properties.set('__SHARDINGKEY', `group ${choice}`);
      if (kind === 'delayed') properties.set('TIMER_DELAY_MS', String(DELAY_MS));
      if (kind === 'transactional') properties.set('TRAN_MSG', 'true').set('PGROUP', 'senders');
      const freeBytes = REMOTING_PROPERTIES_BYTES - Buffer.byteLength(formatProperties(properties));
      if (content.fillsProperties) properties.set(FILLER, 'x'.repeat(freeBytes));
      return { flag: content.flag, body: encode(plainBody(content)), properties };
    });
    const first = parts[0]!;
    const isBatch = parts.length > 1;
    const { fields } = await client.send(
      topic,
      isBatch ? Buffer.concat(parts.map(encodeSendPart)) : first.body,
      {},
      {
        e: Math.floor(choice / this.remoting.size) % queues,
        f: compression | (kind === 'transactional' ? sysFlag.TRANSACTION_PREPARED : 0),
        g: send.bornTimestampMs,
        h: first.flag,
        i: isBatch ? '' : formatProperties(first.properties),
        m: isBatch,
      },
    );
    if (kind !== 'transactional') return;
    await client.ok('END_TRANSACTION', {
      producerGroup: 'senders',
      tranStateTableOffset: fields['queueOffset']!,
      commitOrRollback: sysFlag.TRANSACTION_COMMIT,
      msgId: first.properties.get('UNIQ_KEY')!,
    });
  }
}

async function sendGrpc(producer: Producer, topic: string, send: Send): Promise<void> {
  const { kind, choice, compression, bornTimestampMs } = send;
  const inputs = send.messages.map((content): MessageInput => ({
    topic,
    body: compressions[compression].encode(plainBody(content)),
    keys: content.keys,
    properties: grpcProperties(content),
    original: {
      messageId: randomUUID(),
      // A delay counts from the born time.
      bornTimestampMs: kind === 'delayed' ? Date.now() : bornTimestampMs,
      bornHost: choice % 2 === 0 ? '10.0.0.1:1234' : 'producer.example',
      gzip: compression === 'gzip',
    },
    ...(content.tag !== undefined && { tag: content.tag }),
    ...(choice === 0 && { traceContext: '00-0af7651916cd43dd-b7ad6b71-01' }),
    ...(kind === 'ordered' && { messageGroup: `group ${choice}` }),
    ...(kind === 'delayed' && { delayMs: DELAY_MS }),
    ...(kind === 'lite' && { liteTopic: `lite-${choice}` }),
    ...(kind === 'priority' && { priority: choice }),
  }));
  if (kind !== 'transactional') {
    await producer.sendBatch(inputs);
    return;
  }
  const transaction = producer.beginTransaction();
  await producer.send(inputs[0]!, transaction);
  await transaction.commit();
}

function grpcProperties(content: Content): Record<string, string> {
  const { properties, tag = '', keys } = content;
  if (!content.fillsProperties) return properties;
  const usedBytes = Buffer.byteLength(
    [FILLER, tag, ...keys, ...Object.entries(properties).flat()].join(''),
  );
  return { ...properties, [FILLER]: 'x'.repeat(protocolLimits.propertiesSizeBytesMax - usedBytes) };
}

/** Short enough for the output of a failed test. */
function summary(value: Buffer | string): string {
  const bytes = Buffer.from(value);
  if (typeof value === 'string' && value.length < 200) return value;
  return `${bytes.length} bytes, MD5 ${hash('md5', bytes)}`;
}

function propertiesOf(properties: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  return new Map([...properties].map(([name, value]) => [name, summary(value)]));
}

export function seenByGrpc(view: MessageView): Seen {
  const received = MessageView.received(view);
  const { messageId, tag, keys, messageGroup, liteTopic, bornTimestampMs, corrupted } = view;
  const { bornHost, messageType, traceContext, priority, deliveryTimestampMs } = received;
  return {
    messageId,
    tag,
    keys,
    messageGroup,
    liteTopic,
    bornTimestampMs,
    corrupted,
    bornHost,
    messageType,
    traceContext,
    priority,
    deliveryTimestampMs,
    body: summary(view.body),
    properties: propertiesOf(view.properties),
  };
}

export function seenByRemoting(message: StoredMessage): Seen {
  const { messageId, flag, sysFlag, bornTimestampMs, bornHost, reconsumeTimes } = message;
  return {
    messageId,
    flag,
    sysFlag,
    bornTimestampMs,
    bornHost,
    reconsumeTimes,
    body: summary(message.body),
    properties: propertiesOf(message.properties),
  };
}
