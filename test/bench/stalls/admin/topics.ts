/* Topics, consumer groups and their offsets. */
import { inParallel } from '../../../large-cluster.js';
import { type RowContext, type Rows } from '../row.js';
import { append, call, callRows, COPIES_MAX, QUEUES_MAX, seed, times } from './calls.js';

const ALL_QUEUES = { queueId: -1 };

const laneOf = (group: string) => ({ name: `${group}-lane`, group, percent: 50, unordered: true });

/** A topic with the most queues, all with messages, and a group that lags in each. */
async function widestTopic(context: RowContext): Promise<void> {
  const { name } = context;
  await append(context, await seed(context, QUEUES_MAX), COPIES_MAX);
  await call(context, 'ResetOffset', { group: name, topic: name, ...ALL_QUEUES });
}

/** A topic that all groups of the table `wide` read. */
async function popularTopic(context: RowContext): Promise<void> {
  await append(context, await seed(context, 8), 8);
  await inParallel(2_000, 128, (i) =>
    call(context, 'ResetOffset', { group: `g-${i}`, topic: context.name, ...ALL_QUEUES }),
  );
}

/** A group that reads as many topics as a member can. */
async function widestGroup(context: RowContext): Promise<void> {
  await call(context, 'PutGroup', { group: { name: context.name } });
  await inParallel(1_024, 128, (i) =>
    call(context, 'ResetOffset', { group: context.name, topic: `t-${i}`, ...ALL_QUEUES }),
  );
}

export const TOPIC_ROWS: Rows = {
  ...callRows(
    { tables: ['wide'] },
    {
      PutTopic: (_, name) => ({ topic: { name, queues: QUEUES_MAX } }),
      ListTopics: () => ({}),
      SummarizeTopics: () => ({}),
      ListGroups: () => ({}),
      SummarizeGroups: () => ({}),
      GetStats: () => ({}),
      GetHistory: () => ({}),
      CountDeadLetters: () => ({}),
      ListLanes: () => ({}),
      PrepareMove: () => ({ brokerGroup: 'broker-a' }),
    },
  ),
  ...callRows(
    { before: widestTopic },
    {
      GetTopicStorage: (_, topic) => ({ topic }),
      PutTopicRetention: (_, topic) => ({ topic, retentionMs: 3_600_000, retentionBytes: 2 ** 20 }),
      ResetOffset: (_, name) => ({
        group: name,
        topic: name,
        ...ALL_QUEUES,
        target: 2,
        value: Date.now(),
      }),
      DeleteOffsets: (_, name) => ({ group: name, topic: name }),
      AdvanceOffsets: async (context, topic) => {
        const { generation } = (await call(context, 'DescribeQueues', { topic })).topics[0]!;
        const offsets = times(QUEUES_MAX, (queueId) => ({ queueId, offset: 1 }));
        return { group: topic, topic, generation, offsets };
      },
      ListQueueHeads: (_, group) => ({ group }),
      SkipMessage: async (context, group) => {
        const [head] = (await call(context, 'ListQueueHeads', { group })).heads;
        return { group, ...head };
      },
      RetryNow: (_, group) => ({ group }),
      PutLane: (_, group) => laneOf(group),
      CloseLane: async (context, group) => {
        await call(context, 'PutLane', laneOf(group));
        return laneOf(group);
      },
      'ListMessages:queues': (_, topic) => ({ topic, ...ALL_QUEUES, start: 'NEWEST' }),
      'DeleteTopic:queues': (_, name) => ({ name }),
    },
  ),
  ...callRows(
    { tables: ['wide'], before: popularTopic },
    {
      DescribeQueues: () => ({ withOffsets: true, confirmed: true }),
      PurgeTopic: (_, topic) => ({ topic, beforeMs: -1 }),
      DeleteTopic: (_, name) => ({ name }),
    },
  ),
  ...callRows(
    { tables: ['wide'], before: widestGroup },
    {
      PutGroup: (_, name) => ({ group: { name, fifo: true } }),
      'ListGroups:one': (_, name) => ({ name }),
      InspectGroup: (_, group) => ({ group, countMax: 1_000 }),
      DeleteGroup: (_, name) => ({ name }),
    },
  ),
  ...callRows({ tables: ['lite'] }, { ListLiteTopics: () => ({ topic: 'lite' }) }),
  ...callRows(
    { tables: ['lite'], cluster: { replicas: 1 } },
    {
      'PurgeTopic:lite': () => ({ topic: 'lite', beforeMs: -1 }),
      'DeleteTopic:lite': () => ({ name: 'lite' }),
    },
  ),
};
