/* Valid requests, and the unusual values that replace one field at a time. */

export const ODD_TEXTS = [
  '',
  '__proto__',
  '../../x',
  'a\0b',
  '\u{1f600}',
  '%DLQ%readers',
  '('.repeat(300),
  'x'.repeat(70_000),
];
export const ODD_NUMBERS = [0, -1, 5, 65_536, 2 ** 31 - 1, -(2 ** 31), 2 ** 53, -(2 ** 63), NaN];

const topic = { name: 'orders', resourceNamespace: '' };
const group = { name: 'readers' };
const messageQueue = { topic, id: 0, broker: { name: 'broker-a' } };
const time = (seconds: number) => ({ seconds, nanos: 0 });
const poll = {
  group,
  messageQueue,
  batchSize: 1,
  filterExpression: { type: 2, expression: "a = 'b'" },
  longPollingTimeout: time(0),
};
const named = { topic: 'orders', group: 'readers', messageId: '00'.repeat(17), countMax: 1 };

/** `FRESH` becomes a new message id in each call, `HANDLE` the receipt handle of a message that is held. */
const held = { group, topic, receiptHandle: 'HANDLE', messageId: 'm' };
const send = (name: string, more: object, userProperties = {}) => ({
  messages: [
    {
      topic: { name },
      userProperties,
      systemProperties: { messageId: 'FRESH', ...more },
      body: Buffer.from('body'),
    },
  ],
});

export const TOPICS = {
  orders: 'NORMAL',
  ordered: 'FIFO',
  delayed: 'DELAY',
  halves: 'TRANSACTION',
  lite: 'LITE',
  urgent: 'PRIORITY',
} as const;

/** By service. Omitted top-level fields are tested too. */
export const REQUESTS: Readonly<
  Record<string, readonly (readonly [method: string, request: object])[]>
> = {
  'apache.rocketmq.v2.MessagingService': [
    [
      'QueryRoute',
      { topic, endpoints: { scheme: 1, addresses: [{ host: '127.0.0.1', port: 1 }] } },
    ],
    ['Heartbeat', { group, clientType: 3 }],
    [
      'SendMessage',
      send(
        'orders',
        {
          messageType: 1,
          tag: 't',
          keys: ['k'],
          queueId: 0,
          bodyEncoding: 1,
          bornHost: 'h',
          bornTimestamp: time(1),
          traceContext: 't',
        },
        { a: 'b' },
      ),
    ],
    ['SendMessage', send('ordered', { messageType: 2, messageGroup: 'g' })],
    ['SendMessage', send('delayed', { messageType: 3, deliveryTimestamp: time(1) })],
    [
      'SendMessage',
      send('halves', { messageType: 4, orphanedTransactionRecoveryDuration: time(9) }),
    ],
    ['SendMessage', send('lite', { messageType: 5, liteTopic: 'l' })],
    ['SendMessage', send('urgent', { messageType: 6, priority: 1 })],
    ['QueryAssignment', { topic, group }],
    ['ReceiveMessage', { ...poll, invisibleDuration: time(30), attemptId: 'FRESH' }],
    ['ChangeInvisibleDuration', { ...held, invisibleDuration: time(600) }],
    ['ForwardMessageToDeadLetterQueue', held],
    ['AckMessage', { group, topic, entries: [{ messageId: 'm', receiptHandle: 'HANDLE' }] }],
    ['PullMessage', poll],
    ['UpdateOffset', { group: { name: 'pullers' }, messageQueue }],
    ['GetOffset', { group, messageQueue }],
    ['QueryOffset', { messageQueue, queryOffsetPolicy: 2, timestamp: time(1) }],
    [
      'EndTransaction',
      { topic: { name: 'halves' }, messageId: 'm', transactionId: 'm', resolution: 1 },
    ],
    ['RecallMessage', { topic: { name: 'delayed' }, recallHandle: 'HANDLE' }],
    ['SyncLiteSubscription', { topic: { name: 'lite' }, group, liteTopicSet: ['l'], version: 1 }],
    [
      'Telemetry',
      {
        settings: {
          clientType: 2,
          requestTimeout: time(3),
          subscription: {
            group,
            receiveBatchSize: 1,
            subscriptions: [{ topic, expression: poll.filterExpression }],
          },
        },
      },
    ],
    ['Telemetry', { threadStackTrace: { nonce: 'n', threadStackTrace: 's' } }],
    ['NotifyClientTermination', { group }],
  ],
  'raftmq.admin.v1.Admin': [
    ['PutTopic', { topic: { name: 'made', type: 'NORMAL', queues: 1, permission: 6 } }],
    [
      'PutGroup',
      {
        group: {
          name: 'made',
          maxAttempts: 2,
          retryPolicy: { waitsMs: [1_000] },
          consumeFrom: 'timestamp',
          consumeFromTimestampMs: 1,
        },
      },
    ],
    [
      'PutGroup',
      {
        group: {
          name: 'made',
          maxAttempts: 2,
          retryPolicy: { initialMs: 1_000, maxMs: 9_000, multiplier: 2 },
        },
      },
    ],
    ['ResetOffset', { ...named, target: 3 }],
    ['DeleteOffsets', { ...named, dryRun: true }],
    ['SkipMessage', { ...named, queueOffset: 1, messageId: 'm' }],
    ['RetryNow', { ...named, cursor: '1', countMax: 1 }],
    ['PutLane', { ...named, name: 'lane', percent: 5, unordered: true, dryRun: true }],
    ['PutLane', { ...named, name: 'lane', where: 'a > 1', unordered: true, dryRun: true }],
    ['DiscardDeadLetters', { ...named, letters: [{ queueOffset: 0, messageId: 'm' }] }],
    ['ResendDeadLetters', { ...named, offsets: [0] }],
    ['QueryMessages', { ...named, key: 'k' }],
    ['ListMessages', { ...named, start: 'offset' }],
    ['SearchMessages', { ...named, text: 'k' }],
    ['CopyArchive', { name: 'a', offsetBytes: 1 }],
    ['CopyLog', { throughIndex: 2 }],
    ...'ListTopics ListGroups SummarizeTopics SummarizeGroups InspectGroup ListQueueHeads CloseLane GetStats GetHistory ListDeadLetters GetMessage TraceMessage GetTransaction ListTransactions ResumeTransactions ForgetBrokerGroup ListDelayedMessages RecallDelayedMessage ListLiteTopics CountDeadLetterReasons DeleteTopic DeleteGroup'
      .split(' ')
      .map((method) => [method, named] as const),
  ],
  'raftmq.peer.v1.Cluster': [['SyncMetadata', named]],
  'raftmq.namesrv.v1.NameServer': [
    [
      'Register',
      {
        cluster: 'other',
        brokerGroup: 'other',
        grpcAddress: '127.0.0.1:1',
        topics: [{ name: 'other', type: 'NORMAL', readQueues: 1, writeQueues: 1, permission: 6 }],
      },
    ],
    ['GetTopicRoute', named],
  ],
};
