/*
 * Every kind of consumer, driven by one listener. The remoting consumers make the requests of the
 * Java client. A consumer group and its topic have one name, and the topic has one queue.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { messagesIn, type StoredMessage } from '@raftmq/protocol';
import { onCleanup, type Cluster, type ClusterNode } from '../../harness/index.js';
import { pullFields, type TestRemotingClient } from '../../harness/remoting-client.js';

/** One member of a consumer group. */
export interface Member {
  readonly cluster: Cluster;
  readonly node: ClusterNode;
  readonly name: string;
  /** Only remoting clients let the application choose it. */
  readonly clientId: string;
  readonly filter: string;
  /** What a simple or POP consumer asks for. */
  readonly invisibleMs?: number;
  /** Resolves to whether the message was consumed. */
  readonly listener: () => Promise<boolean>;
}

/** Starts a member, and returns the function that closes it. */
type Start = (member: Member) => Promise<() => unknown>;

export interface ConsumerKind {
  readonly start: Start;
  /** How a failed message comes again. With `never`, the client keeps its own offsets. */
  readonly retry: 'by the broker' | 'in order' | 'by the application' | 'never';
  readonly isLite?: true;
}

const POLL_MS = 10_000;
const REBALANCE_MS = 10_000;
const RETRY_MS = 3_000;
/** Longer than any test, so that a blocked listener keeps its message. */
const INVISIBLE_MS = 600_000;

/** Repeats a step until the consumer is closed. Like a real client, it survives failed requests. */
function loop(step: () => Promise<void>, close: () => unknown): () => unknown {
  let isOpen = true;
  void (async () => {
    while (isOpen) await step().catch(() => sleep(RETRY_MS));
  })();
  return onCleanup(() => {
    isOpen = false;
    return close();
  });
}

/** Calls the listener until it succeeds. The timers do not keep the process alive. */
async function untilConsumed({ listener }: Member): Promise<void> {
  while (!(await listener())) await sleep(RETRY_MS, undefined, { ref: false });
}

function grpcPush(options: { messageModel?: 'broadcasting'; liteTopics?: true } = {}): Start {
  return async ({ cluster, node, name, filter, listener }) => {
    const consumer = await cluster.pushConsumer({
      ...options,
      ...(options.messageModel && { consumeFrom: 'first' }),
      endpoints: node.grpc,
      group: name,
      subscriptions: { [name]: options.liteTopics ? '*' : filter },
      listener: async () => {
        if (!(await listener())) throw new Error('the listener failed');
      },
    });
    if (options.liteTopics) await consumer.lite.subscribe([filter]);
    return () => consumer.close();
  };
}

const grpcSimple: Start = async (member) => {
  const { cluster, node, name, filter, listener, invisibleMs = INVISIBLE_MS } = member;
  const options = { endpoints: node.grpc, group: name, awaitMs: POLL_MS };
  const consumer = await cluster.simpleConsumer({ ...options, subscriptions: { [name]: filter } });
  const step = async (): Promise<void> => {
    for (const message of await consumer.receive(16, invisibleMs)) {
      // Asking for more time is no failure.
      await consumer.changeInvisible(message, (await listener()) ? invisibleMs : RETRY_MS);
      if (await listener()) await consumer.ack(message);
    }
  };
  return loop(step, () => consumer.close());
};

const grpcPull: Start = async (member) => {
  const { cluster, node, name, filter } = member;
  const options = { endpoints: node.grpc, group: name, autoCommit: false };
  const consumer = await cluster.pullConsumer({ ...options, consumeFrom: 'first' });
  const queues = await consumer.queues(name);
  consumer.assign(queues, filter);
  await consumer.position(queues[0]!);
  await consumer.commit();
  const step = async (): Promise<void> => {
    const messages = await consumer.poll(POLL_MS);
    await Promise.all(messages.map(() => untilConsumed(member)));
    await consumer.commit();
  };
  return loop(step, () => consumer.close());
};

async function connect(
  { cluster, node, name, clientId, filter }: Member,
  consumeType: string,
  messageModel = 'CLUSTERING',
  isOrderly = false,
): Promise<TestRemotingClient> {
  const client = cluster.remoting(node);
  const subscriptionDataSet = [
    { topic: name, subString: filter, expressionType: 'TAG', subVersion: 1 },
  ];
  const consumerDataSet = [{ groupName: name, consumeType, messageModel, subscriptionDataSet }];
  const rebalance = async (): Promise<void> => {
    await client.ok('HEART_BEAT', {}, { clientID: clientId, consumerDataSet });
    if (messageModel === 'CLUSTERING')
      await client.call('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: name });
    if (!isOrderly) return;
    const mqSet = [{ topic: name, brokerName: 'broker-a', queueId: 0 }];
    await client.ok('LOCK_BATCH_MQ', {}, { consumerGroup: name, clientId, mqSet });
  };
  await rebalance();
  // A blocked listener does not stop this.
  const timer = setInterval(() => void rebalance().catch(() => undefined), REBALANCE_MS).unref();
  client.socket.once('close', () => clearInterval(timer));
  return client;
}

function remotingPull(mode: 'push' | 'orderly' | 'pull' | 'broadcasting'): Start {
  return async (member) => {
    const { name, filter, listener } = member;
    const model = mode === 'broadcasting' ? 'BROADCASTING' : 'CLUSTERING';
    const client = await connect(
      member,
      mode === 'pull' ? 'CONSUME_ACTIVELY' : 'CONSUME_PASSIVELY',
      model,
      mode === 'orderly',
    );
    const fields = { ...pullFields(name), subscription: filter, suspendTimeoutMillis: POLL_MS };
    const consume = async ({ physicalOffset: offset }: StoredMessage): Promise<void> => {
      if (mode === 'orderly' || mode === 'pull') return untilConsumed(member);
      if ((await listener()) || mode === 'broadcasting') return;
      // The delay of this level is two hours.
      await client.ok('CONSUMER_SEND_MSG_BACK', { group: name, offset, delayLevel: 18 });
    };
    let queueOffset = 0;
    const commit = async (): Promise<void> => {
      if (mode !== 'broadcasting')
        await client.ok('UPDATE_CONSUMER_OFFSET', { ...fields, commitOffset: queueOffset });
    };
    await commit();
    const step = async (): Promise<void> => {
      const response = await client.call('PULL_MESSAGE', { ...fields, queueOffset, sysFlag: 6 });
      const next = response.fields['nextBeginOffset'];
      if (next === undefined) throw new Error(response.remark);
      for (const message of messagesIn(response)) await consume(message);
      queueOffset = Number(next);
      await commit();
    };
    return loop(step, () => client.close());
  };
}

const remotingPop: Start = async (member) => {
  const { name, filter, listener, invisibleMs = INVISIBLE_MS } = member;
  const client = await connect(member, 'CONSUME_POP');
  const fields = { consumerGroup: name, topic: name, queueId: -1, invisibleTime: invisibleMs };
  const pop = { ...fields, maxMsgNums: 32, pollTime: RETRY_MS, exp: filter };
  let polling: ReturnType<typeof client.call> | undefined;
  const step = async (): Promise<void> => {
    const response = await (polling = client.call('POP_MESSAGE', pop));
    if (response.body.length === 0) await sleep(100);
    for (const { properties } of messagesIn(response)) {
      const receipt = { ...fields, extraInfo: properties.get('POP_CK')! };
      if (await listener()) await client.ok('ACK_MESSAGE', receipt);
      else await client.ok('CHANGE_MESSAGE_INVISIBLETIME', { ...receipt, invisibleTime: RETRY_MS });
    }
  };
  // A poll that outlives its client would hide the next messages for the invisible duration.
  return loop(step, () => Promise.allSettled([polling]).then(() => client.close()));
};

export const CONSUMER_KINDS: Readonly<Record<string, ConsumerKind>> = {
  'grpc-push': { start: grpcPush(), retry: 'by the broker' },
  'grpc-fifo': { start: grpcPush(), retry: 'in order' },
  'grpc-lite': { start: grpcPush({ liteTopics: true }), retry: 'in order', isLite: true },
  'grpc-simple': { start: grpcSimple, retry: 'by the broker' },
  'grpc-pull': { start: grpcPull, retry: 'by the application' },
  'grpc-broadcasting': { start: grpcPush({ messageModel: 'broadcasting' }), retry: 'never' },
  'remoting-push': { start: remotingPull('push'), retry: 'by the broker' },
  'remoting-orderly': { start: remotingPull('orderly'), retry: 'in order' },
  'remoting-pop': { start: remotingPop, retry: 'by the broker' },
  'remoting-pull': { start: remotingPull('pull'), retry: 'by the application' },
  'remoting-broadcasting': { start: remotingPull('broadcasting'), retry: 'never' },
};
