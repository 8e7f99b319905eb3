/* Everything that can be created and deleted, and one round of each for `main.ts`. */
import { SimpleConsumer } from '@raftmq/client';
import { type adminProto } from '@raftmq/rpc';
import { type Cluster, type ClusterNode } from '../../harness/index.js';
import { heartbeatOf, TestRemotingClient } from '../../harness/remoting-client.js';

export interface Kind {
  /** The record that each round leaves by design, until its own limit or expiry removes it. */
  readonly keeps?: string;
  /** The number of concurrent rounds, if the default exceeds a limit. */
  readonly inFlight?: number;
  /**
   * Creates what all rounds share, under the name `lasting`.
   * @returns a round, which creates, uses and deletes something under a new name
   */
  prepare(
    cluster: Cluster,
    lasting: string,
  ): Promise<(name: string, number: number) => Promise<unknown>>;
}

const HOUR_MS = 3_600_000;

const createGroup = ({ admin }: Cluster, name: string): Promise<unknown> =>
  admin.consumerGroups.create({ name, fifo: false, maxAttempts: 3 });

/** Spreads the rounds over the leader and the followers. */
const replicaFor = (cluster: Cluster, number: number): ClusterNode =>
  cluster.node(number % cluster.brokers().length);

/** Creates a topic with one message, and returns a remoting connection to the leader. */
async function topicWithMessage(cluster: Cluster, topic: string): Promise<TestRemotingClient> {
  await cluster.createTopic(topic);
  const client = cluster.remoting(await cluster.leader());
  await client.send(topic, 'work');
  return client;
}

export const KINDS = {
  topics: {
    async prepare(cluster) {
      const { topics } = cluster.admin;
      const client = cluster.remoting(await cluster.leader());
      return async (name) => {
        await cluster.createTopic(name, 'NORMAL', 16);
        await topics.setRetention(name, { retentionMs: HOUR_MS, retentionBytes: 0 });
        await client.send(name, 'work', { KEYS: name });
        await topics.purge(name);
        await topics.delete(name);
      };
    },
  },
  'pulled-topics': {
    keeps: 'the position of the consumer, for a day',
    async prepare(cluster, consumerGroup) {
      await createGroup(cluster, consumerGroup);
      const client = cluster.remoting(await cluster.leader());
      return async (name) => {
        await cluster.createTopic(name);
        await client.send(name, 'work');
        await client.pull(name, { consumerGroup });
        await client.ok('DELETE_TOPIC_IN_BROKER', { topic: name });
      };
    },
  },
  groups: {
    async prepare(cluster, topic) {
      const { consumerGroups } = cluster.admin;
      const client = await topicWithMessage(cluster, topic);
      return async (consumerGroup) => {
        const reader = { consumerGroup, topic };
        await createGroup(cluster, consumerGroup);
        await client.ok('SET_MESSAGE_REQUEST_MODE', {}, { ...reader, mode: 'PULL' });
        await client.pull(topic, { consumerGroup });
        await client.ok('UPDATE_CONSUMER_OFFSET', { ...reader, queueId: 0, commitOffset: 1 });
        await consumerGroups.resetOffsets({ ...reader, target: { kind: 'end' } });
        await consumerGroups.deleteOffsets(reader);
        await consumerGroups.delete(consumerGroup);
      };
    },
  },
  'dead-letters': {
    async prepare(cluster, topic) {
      const { consumerGroups, deadLetters } = cluster.admin;
      const client = await topicWithMessage(cluster, topic);
      return async (group) => {
        await createGroup(cluster, group);
        const [message] = await client.pull(topic, { consumerGroup: group });
        const offset = message!.physicalOffset;
        await client.ok('CONSUMER_SEND_MSG_BACK', { group, offset, delayLevel: -1 });
        const { letters } = await deadLetters.page({ consumerGroup: group });
        await deadLetters.discard(group, letters);
        await consumerGroups.delete(group);
      };
    },
  },
  lanes: {
    prepare: (cluster) =>
      Promise.resolve(async (name) => {
        const { consumerGroups, lanes } = cluster.admin;
        const group = `${name}-parent`;
        await createGroup(cluster, group);
        await lanes.open({ name, group, percent: 10, unordered: true });
        await lanes.close(name);
        await consumerGroups.delete(name);
        await consumerGroups.delete(group);
      }),
  },
  'lite-topics': {
    async prepare(cluster) {
      const client = cluster.remoting(await cluster.leader());
      return async (name) => {
        await cluster.createTopic(name, 'LITE');
        await client.send(name, 'work', { __LITE_TOPIC: name });
        await cluster.admin.topics.delete(name);
      };
    },
  },
  'delayed-messages': {
    async prepare(cluster, topic) {
      await cluster.createTopic(topic, 'DELAY');
      const producer = await cluster.producer({ topics: [topic] });
      return async (body) => {
        const { recallHandle } = await producer.send({ topic, body, delayMs: HOUR_MS });
        await producer.recall(topic, recallHandle);
      };
    },
  },
  transactions: {
    async prepare(cluster, topic) {
      await cluster.createTopic(topic, 'TRANSACTION');
      const producer = await cluster.producer({
        topics: [topic],
        checker: { check: () => 'unknown' },
      });
      return async (body, number) => {
        const transaction = producer.beginTransaction();
        await producer.send({ topic, body }, transaction);
        await (number % 2 === 0 ? transaction.commit() : transaction.rollback());
      };
    },
  },
  users: {
    keeps: 'a deletion marker',
    prepare: (cluster) =>
      Promise.resolve(async (name) => {
        await cluster.addUser({ name, acl: [{ resource: `Topic:${name}`, actions: ['Pub'] }] });
        await cluster.admin.access.updateUser(name, { enabled: false });
        await cluster.admin.access.deleteUser(name);
      }),
  },
  acls: {
    keeps: 'a deletion marker',
    async prepare(cluster, user) {
      const { access } = cluster.admin;
      await cluster.addUser({ name: user });
      return async (name) => {
        const resource = `Topic:${name}`;
        await access.grant(user, [{ resource, actions: ['Pub'] }]);
        await access.revoke(user, [{ resource }]);
      };
    },
  },
  quotas: {
    prepare: ({ admin }) =>
      Promise.resolve(async (name) => {
        await admin.quotas.set('topic', name, { sendMessagesPerSecond: 100 });
        await admin.quotas.delete('topic', name);
      }),
  },
  'grpc-clients': {
    async prepare(cluster, group) {
      await cluster.createTopic(group);
      await createGroup(cluster, group);
      return async (_, number) => {
        const endpoints = replicaFor(cluster, number).grpc;
        const options = { ...cluster.clientOptions, endpoints, group };
        const consumer = new SimpleConsumer({ ...options, subscriptions: { [group]: '*' } });
        await consumer.start();
        await consumer.close();
      };
    },
  },
  'remoting-clients': {
    async prepare(cluster, group) {
      await cluster.createTopic(group);
      await createGroup(cluster, group);
      return async (clientID, number) => {
        const { grpc } = replicaFor(cluster, number);
        const client = new TestRemotingClient(grpc, cluster.credentials!);
        await client.ok('HEART_BEAT', {}, heartbeatOf(clientID, group));
        await client.ok('UNREGISTER_CLIENT', { clientID, consumerGroup: group });
        client.close();
      };
    },
  },
} satisfies Record<string, Kind>;

type Reading = 'Get' | 'List' | 'Count' | 'Query' | 'Search' | 'Read' | 'Copy' | 'Summarize';
type Examining = 'Describe' | 'Inspect' | 'Check' | 'Verify' | 'Trace' | 'Measure' | 'Print';
type Change = Exclude<keyof adminProto.Admin, `${Reading | Examining}${string}` | 'WhoAmI'>;

/** It changes something that exists, or one of a fixed number of things. */
const NOTHING_NEW = null;
/** It adds or removes a server, or moves a cluster, which operators do not repeat in a loop. */
const TOPOLOGY = null;

/**
 * The kind that creates and deletes what each changing method of the admin API works on. A new
 * method does not compile until it has a row.
 */
void ({
  PutTopic: 'topics',
  DeleteTopic: 'topics',
  PutTopicRetention: 'topics',
  PurgeTopic: 'topics',
  AppendRecords: 'topics',
  PutGroup: 'groups',
  DeleteGroup: 'groups',
  ResetOffset: 'groups',
  DeleteOffsets: 'groups',
  AdvanceOffsets: 'groups',
  SkipMessage: 'dead-letters',
  ResendDeadLetters: 'dead-letters',
  DiscardDeadLetters: 'dead-letters',
  PutLane: 'lanes',
  CloseLane: 'lanes',
  RecallDelayedMessage: 'delayed-messages',
  RecallCopiedTimers: 'delayed-messages',
  ResumeTransactions: 'transactions',
  DecideTransaction: 'transactions',
  CreateUser: 'users',
  UpdateUser: 'users',
  DeleteUser: 'users',
  ChangeAcl: 'acls',
  PutQuota: 'quotas',
  DeleteQuota: 'quotas',
  RetryNow: NOTHING_NEW,
  PutSetting: NOTHING_NEW,
  StartScrub: NOTHING_NEW,
  TransferLeadership: NOTHING_NEW,
  FinalizeUpgrade: NOTHING_NEW,
  CorrectClock: NOTHING_NEW,
  AcceptLoss: NOTHING_NEW,
  ChangeReplicas: TOPOLOGY,
  PromoteSlave: TOPOLOGY,
  RecoverGroup: TOPOLOGY,
  PrepareMove: TOPOLOGY,
  JoinCluster: TOPOLOGY,
  DecommissionBrokerGroup: TOPOLOGY,
  DrainBrokerGroup: TOPOLOGY,
  ForgetBrokerGroup: TOPOLOGY,
  PutMigration: TOPOLOGY,
} satisfies Record<Change, keyof typeof KINDS | null>);
