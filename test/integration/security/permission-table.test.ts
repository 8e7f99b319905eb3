/*
 * Who may call what. Every RPC and every remoting request code has one row, and a test fails for
 * one without a row. A row lists the kinds of users who are allowed, besides Super users:
 *
 *   A  anonymous    N  a user without policies    P  the producer of topic t
 *   C  the consumer of topic t in group g         R  a reader of the cluster, topic t and group g
 *
 * `B` means that only brokers are allowed. A wrong password and a disabled user are never allowed.
 * With `+`, the row holds for any name; otherwise P, C and R are refused for other topics and groups.
 *
 * Each request enters at a leader, a follower, a slave, and a broker group that lacks the topic. First,
 * a policy rejects what the ACLs let through, so no handler runs. Then the handlers run for users who
 * may only read, and must change nothing. access-objects.slow.test.ts has the checks of handlers.
 */

import { beforeAll, describe, expect, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { roleEntries, type ClientCredentials } from '@raftmq/client';
import {
  NAMESRV_SERVICE,
  requestCode,
  storedPhysicalOffset,
  type RequestName,
} from '@raftmq/protocol';
import { HEALTH_SERVICE, loadService, type adminProto } from '@raftmq/rpc';
import { ADMIN, MESSAGING, type GrpcCaller } from '../../harness/grpc-caller.js';
import {
  createCluster,
  credentialsOf,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { pullFields, type Fields, type TestRemotingClient } from '../../harness/remoting-client.js';

/** The request for topic `t` and group `g`, if the service's default request does not suit. */
type Row = string | readonly [allowed: string, request: (t: string, g: string) => object];

/** The id and key of the message in topic `t`, and of its open transaction. */
const ID = 'only-message';
/** The client that consumes topic `t` in group `g`, and holds the lock of its queue. */
const MEMBER = 'only-member';
/** Where topic `t` has its message, at the broker group that the current test reaches. */
let stored = { position: 0, generation: '' };

const named = (t: string): object => ({ name: t });
const namedGroup = (_: string, g: string): object => ({ name: g });
const topicOnly = (t: string): object => ({ topic: { name: t } });

const MESSAGING_ROWS: Record<string, Row> = {
  QueryRoute: ['PCR', topicOnly],
  QueryAssignment: 'C',
  Heartbeat: 'C',
  Telemetry: [
    'C',
    (t, g) => ({ settings: { subscription: { group: named(g), subscriptions: [topicOnly(t)] } } }),
  ],
  NotifyClientTermination: 'C',
  SendMessage: ['P', (t) => ({ messages: [topicOnly(t)] })],
  RecallMessage: 'P',
  EndTransaction: 'P',
  ReceiveMessage: 'C',
  AckMessage: 'C',
  ChangeInvisibleDuration: 'C',
  ForwardMessageToDeadLetterQueue: 'C',
  SyncLiteSubscription: 'C',
  PullMessage: 'C',
  UpdateOffset: 'C',
  GetOffset: 'CR',
  QueryOffset: 'CR',
  // Further forms of a method, after a space.
  'Heartbeat of a producer': ['NPCR+', () => ({ clientType: 1 })],
  'Telemetry of a producer': ['P', (t) => ({ settings: { publishing: { topics: [named(t)] } } })],
  'NotifyClientTermination of a producer': ['NPCR+', () => ({})],
};

const ADMIN_ROWS: Record<string, Row> = {
  PutTopic: ['', topicOnly],
  DeleteTopic: '',
  ListTopics: 'R',
  'ListTopics of all': ['R+', () => ({})],
  SummarizeTopics: 'R',
  GetTopicStorage: 'R',
  PutTopicRetention: '',
  PurgeTopic: '',
  PutGroup: ['', (_, g) => ({ group: named(g) })],
  DeleteGroup: ['', namedGroup],
  ListGroups: ['R', namedGroup],
  'ListGroups of all': ['R+', () => ({})],
  SummarizeGroups: 'R+',
  InspectGroup: 'R',
  ResetOffset: ['', (topic, group) => ({ topic, group, queueId: -1, target: 1 })],
  DeleteOffsets: ['', (topic, group) => ({ topic, group, dryRun: true })],
  ListQueueHeads: 'R',
  SkipMessage: '',
  RetryNow: '',
  PutLane: [
    '',
    (_, group) => ({ name: `${group}-lane`, group, percent: 5, unordered: true, dryRun: true }),
  ],
  CloseLane: ['', namedGroup],
  ListLanes: ['R+', () => ({})],
  ListDeadLetters: 'R',
  CountDeadLetters: 'R+',
  CountDeadLetterReasons: 'R',
  ResendDeadLetters: '',
  DiscardDeadLetters: '',
  PrintStack: 'R',
  VerifyMessage: '',
  QueryMessages: 'R',
  ListMessages: 'R',
  SearchMessages: 'R',
  ListDelayedMessages: 'R',
  RecallDelayedMessage: '',
  ListLiteTopics: 'R',
  GetMessage: 'CR',
  TraceMessage: 'R+',
  ListTransactions: 'R',
  GetTransaction: 'R+',
  ResumeTransactions: '',
  DecideTransaction: '',
  DescribeQueues: '',
  ReadRecords: 'R',
  AppendRecords: '',
  ListTimers: 'R',
  ReadTimers: '',
  RecallCopiedTimers: '',
  AdvanceOffsets: ['', (topic, group) => ({ topic, group, ...stored, offsets: [{ offset: 1 }] })],
  WhoAmI: 'ANPCR+',
  GetLastKnownIdentity: 'ANPCR+',
  ListUsers: ['R+', () => ({})],
  ListAcls: 'R+',
  CheckAccess: [
    'R+',
    () => ({ user: 'idle', requests: [{ resource: 'Topic:t', actions: ['Get'] }] }),
  ],
  GetPasswordKeys: 'R+',
  CreateUser: '',
  UpdateUser: '',
  DeleteUser: '',
  ChangeAcl: '',
  GetHealth: 'R+',
  GetRaftStatus: 'R+',
  'GetRaftStatus without the digest': ['NPCR+', () => ({ withoutDigest: true })],
  ListBrokerGroups: 'NPCR+',
  GetStats: 'R+',
  GetHistory: ['R+', () => ({})],
  'GetHistory of a topic': ['R', (topic) => ({ topic })],
  'GetHistory of a group': ['R', (_, group) => ({ group })],
  MeasureProcess: ['R+', () => ({ durationMs: 1 })],
  ListClients: 'R+',
  ListSettings: 'R+',
  GetDebugInfo: '',
  ListAuditEvents: 'R+',
  ListRefusals: 'R+',
  ListQuotas: 'R+',
  PutQuota: '',
  DeleteQuota: '',
  PutSetting: '',
  GetMigration: 'R+',
  PutMigration: '',
  TransferLeadership: '',
  ChangeReplicas: '',
  PromoteSlave: '',
  RecoverGroup: 'B',
  AcceptLoss: '',
  StartScrub: '',
  GetScrubStatus: 'R+',
  FinalizeUpgrade: '',
  PrepareMove: '',
  JoinCluster: '',
  DecommissionBrokerGroup: '',
  CorrectClock: '',
  DrainBrokerGroup: '',
  ForgetBrokerGroup: '',
  CopyState: '',
  CopyLog: '',
  CopyArchive: '',
};

const PEER_ROWS: Record<string, Row> = {
  FindProducers: 'B',
  SendClientCommand: 'B',
  ListMembers: 'B',
  NoteSample: 'B',
  NoteHolder: 'B',
  NoteAdvertised: 'B',
  AskClient: 'B',
  ClientsLost: 'B',
  GetFeatures: 'B',
  GetLogDamage: 'B',
  GetLogExtent: 'B',
  RetryRepair: 'B',
  ReadArchivePart: 'B',
  ListArchiveGaps: 'B',
  CheckArchiveObject: 'B',
  ListArchiveFiles: 'B',
  ListRepairInputs: 'B',
  ReadLogEntries: 'B',
  VerifyLog: 'B',
  HoldArchiveFiles: 'B',
  KeepPartialCopies: 'B',
  AwaitApplied: 'B',
  ReadUserRecords: 'B',
  ForwardRemoting: 'B',
  ForwardCalls: 'B',
  FindRemotingClients: 'B',
  AskRemotingClient: 'B',
  NoteQueueOwner: 'B',
  NoteRemotingGroups: 'B',
  NoteFilters: 'B',
  AttachSlave: 'B',
  ReportDisk: 'B',
  CompareClaims: 'B',
  ReportRetention: 'B',
  ListPullPositions: 'B',
  ListReaders: 'B',
};

/** `*` = everybody, even with wrong credentials. */
const HEALTH_ROWS: Record<string, Row> = { Check: '*', List: '*', Watch: '*' };
const NAMESRV_ROWS: Record<string, Row> = {
  Register: 'B',
  GetDebugInfo: 'B',
  GetClientNetwork: 'B',
  ReserveTerm: 'B',
  GetTopicRoute: '*',
  GetCluster: '*',
};

const REMOTING_ROWS: Record<RequestName, string> = {
  GET_ROUTEINFO_BY_TOPIC: 'PCR',
  SEND_MESSAGE: 'P',
  SEND_MESSAGE_V2: 'P',
  SEND_BATCH_MESSAGE: 'P',
  SEND_REPLY_MESSAGE: 'P',
  SEND_REPLY_MESSAGE_V2: 'P',
  END_TRANSACTION: 'P+',
  RECALL_MESSAGE: 'P',
  HEART_BEAT: 'C',
  UNREGISTER_CLIENT: 'C',
  CHECK_CLIENT_CONFIG: 'NPCR+',
  GET_CONSUMER_LIST_BY_GROUP: 'CR',
  LOCK_BATCH_MQ: 'C',
  UNLOCK_BATCH_MQ: 'C',
  PULL_MESSAGE: 'C',
  LITE_PULL_MESSAGE: 'C',
  POP_MESSAGE: 'C',
  ACK_MESSAGE: 'C',
  BATCH_ACK_MESSAGE: 'C',
  CHANGE_MESSAGE_INVISIBLETIME: 'C',
  QUERY_ASSIGNMENT: 'C',
  CONSUMER_SEND_MSG_BACK: 'C',
  QUERY_CONSUMER_OFFSET: 'CR',
  UPDATE_CONSUMER_OFFSET: 'C',
  SEARCH_OFFSET_BY_TIMESTAMP: 'CR',
  GET_MAX_OFFSET: 'CR',
  GET_MIN_OFFSET: 'CR',
  GET_EARLIEST_MSG_STORETIME: 'CR',
  QUERY_MESSAGE: 'CR',
  VIEW_MESSAGE_BY_ID: 'CR+',
  CONSUME_MESSAGE_DIRECTLY: '',
  UPDATE_AND_CREATE_TOPIC: '',
  UPDATE_AND_CREATE_STATIC_TOPIC: '',
  DELETE_TOPIC_IN_BROKER: '',
  DELETE_TOPIC_IN_NAMESRV: '',
  GET_TOPIC_CONFIG: 'R',
  GET_TOPIC_STATS_INFO: 'R',
  QUERY_TOPIC_CONSUME_BY_WHO: 'R',
  GET_ALL_TOPIC_CONFIG: 'R+',
  GET_ALL_TOPIC_LIST_FROM_NAMESERVER: '',
  GET_TOPICS_BY_CLUSTER: '',
  GET_SYSTEM_TOPIC_LIST_FROM_NS: '',
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: '',
  DELETE_SUBSCRIPTIONGROUP: '',
  GET_SUBSCRIPTIONGROUP_CONFIG: 'R',
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: 'R+',
  GET_CONSUME_STATS: 'R',
  QUERY_TOPICS_BY_CONSUMER: 'R',
  GET_CONSUMER_CONNECTION_LIST: 'R',
  GET_CONSUMER_RUNNING_INFO: 'R',
  INVOKE_BROKER_TO_RESET_OFFSET: '',
  SET_MESSAGE_REQUEST_MODE: '',
  AUTH_CREATE_USER: '',
  AUTH_UPDATE_USER: '',
  AUTH_DELETE_USER: '',
  AUTH_GET_USER: 'R+',
  AUTH_LIST_USER: 'R+',
  AUTH_CREATE_ACL: '',
  AUTH_UPDATE_ACL: '',
  AUTH_DELETE_ACL: '',
  AUTH_GET_ACL: 'R+',
  AUTH_LIST_ACL: 'R+',
  GET_BROKER_CLUSTER_INFO: 'R+',
  GET_BROKER_CONFIG: 'R+',
  GET_NAMESRV_CONFIG: 'R+',
  GET_BROKER_RUNTIME_INFO: 'R+',
  GET_BROKER_HA_STATUS: 'R+',
  UPDATE_AND_CREATE_TOPIC_LIST: '',
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: '',
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: 'R+',
  GET_BROKER_CONSUME_STATS: 'R+',
  QUERY_CONSUME_QUEUE: 'R',
  DELETE_EXPIRED_COMMITLOG: '',
  CLEAN_EXPIRED_CONSUMEQUEUE: '',
  CLEAN_UNUSED_TOPIC: '',
  GET_BROKER_LITE_INFO: 'R+',
  GET_PARENT_TOPIC_INFO: 'R',
  GET_LITE_TOPIC_INFO: 'R',
  GET_LITE_CLIENT_INFO: 'R',
  GET_LITE_GROUP_INFO: 'R',
  TRIGGER_LITE_DISPATCH: '',
  GET_PRODUCER_CONNECTION_LIST: 'R+',
  GET_ALL_PRODUCER_INFO: 'R+',
  UPDATE_BROKER_CONFIG: '',
  VIEW_BROKER_STATS_DATA: 'R+',
  GET_KV_CONFIG: 'R+',
  GET_KVLIST_BY_NAMESPACE: 'R+',
  UPDATE_NAMESRV_CONFIG: '',
  WIPE_WRITE_PERM_OF_BROKER: '',
  ADD_WRITE_PERM_OF_BROKER: '',
  PUT_KV_CONFIG: '',
  DELETE_KV_CONFIG: '',
  CHECK_TRANSACTION_STATE: '',
  NOTIFY_CONSUMER_IDS_CHANGED: '',
  PUSH_REPLY_MESSAGE_TO_CLIENT: '',
  RESET_CONSUMER_CLIENT_OFFSET: '',
};
/** At a NameServer, these rows replace the ones above. */
const NAMESRV_REMOTING_ROWS = { GET_ROUTEINFO_BY_TOPIC: '*', GET_BROKER_CLUSTER_INFO: '*' };

/** By letter. W has the wrong password of a Super user, and D is a disabled Super user. */
const USERS: Record<string, ClientCredentials | null> = {
  A: null,
  W: { accessKey: 'admin', secretKey: 'dummy-wrong-password' },
  D: credentialsOf('disabled'),
  N: credentialsOf('idle'),
  P: credentialsOf('producer'),
  C: credentialsOf('consumer'),
  R: credentialsOf('reader'),
  S: credentialsOf('admin'),
};
const PASSED = 'passed the ACLs';
/** The start of each user's refusal. */
const REFUSALS: Record<string, RegExp> = {
  A: /^username cannot be null\./,
  W: /^check signature failed\./,
  D: /^User:disabled is disabled\./,
};
const NO_PERMISSION =
  /^User:\w+ has no permission to access \w+:\S+ from 127\.0\.0\.1, no matched policies\./;

let cluster: Cluster;
let isIntercepting = false;
/** The requests of users that one broker has forwarded to another. */
let forwarded = 0;

/** The broker at which a request enters, and the broker group that has topic `t` for it. */
const ROUTES = {
  'a leader': ['broker-a', () => cluster.leader()],
  'a follower': ['broker-a', () => cluster.follower()],
  'a slave': ['broker-b', () => cluster.follower('broker-b')],
  'another broker group': ['broker-a', () => cluster.leader('broker-c')],
} as const;

const nodesOf = (kind: string): Promise<ClusterNode[]> =>
  kind === 'broker'
    ? Promise.all(Object.values(ROUTES).map(([, entry]) => entry()))
    : Promise.resolve([cluster.nameserver]);

beforeAll(async () => {
  const topics = ['t'];
  const groups = ['g'];
  cluster = await createCluster({
    secure: true,
    nameserver: true,
    replicas: 3,
    settings: {
      // The connections of refused users must last for the whole table, also on a busy machine.
      unauthenticatedTimeoutMs: '1h',
      autoCreateTopic: true,
      leaderBalanceIntervalMs: 0,
      transactionCheckFirstMs: '1h',
    },
    inject: {
      policy(request) {
        if (request.isBroker && request.userName !== null) forwarded++;
        if (!isIntercepting || request.isBroker) return null;
        // A stream opens without permissions, so its first message decides.
        if (request.method === 'Telemetry' && request.permissions().length === 0) return null;
        return new MqError('UNSUPPORTED', PASSED);
      },
    },
    users: [
      { name: 'disabled', type: 'Super' as const, enabled: false },
      { name: 'idle' },
      { name: 'producer', acl: roleEntries('producer', { topics }) },
      { name: 'consumer', acl: roleEntries('consumer', { topics, groups }) },
      {
        name: 'reader',
        acl: [
          ...roleEntries('read-only', { topics: ['t', '%DLQ%g'], groups }),
          { resource: 'Cluster:*', actions: ['Get', 'List'] },
        ],
      },
      { name: 'viewer', acl: roleEntries('read-only') },
      {
        name: 'tenant',
        acl: [
          ...roleEntries('read-only', { topics }),
          ...roleEntries('owner', { groups: ['own'] }),
        ],
      },
    ],
  });
  await cluster.createGroup('broker-b', { pair: 'SYNC_MASTER' });
  await cluster.createGroup('broker-c');
  await cluster.start();
  // Users arrive in order, so a broker that knows the last one knows them all.
  await cluster.waitForLogin('tenant');
});

/** @param call returns the text of the refusal, or null if the user is allowed */
async function actualRow(
  call: (user: string, t: string, g: string) => Promise<string | null>,
  isForBrokers: boolean,
): Promise<{ own: string; other: string }> {
  const allowed = async (t: string, g: string): Promise<string> => {
    let letters = '';
    for (const user of Object.keys(USERS)) {
      const refusal = await call(user, t, g);
      if (refusal === null) letters += user;
      else
        expect(refusal).toMatch(isForBrokers ? /^only brokers/ : (REFUSALS[user] ?? NO_PERMISSION));
    }
    return letters;
  };
  return { own: await allowed('t', 'g'), other: await allowed('other-t', 'other-g') };
}

function expectedRow(row: string): { own: string; other: string } {
  const own =
    row === '*' ? Object.keys(USERS).join('') : row === 'B' ? '' : `${row.replace('+', '')}S`;
  return { own, other: /[*B+]/.test(row) ? own : 'S' };
}

const messagingRequest = (t: string, g: string): object => ({
  ...topicOnly(t),
  group: named(g),
  messageQueue: { ...topicOnly(t), broker: named('broker-a') },
  clientType: 3,
});

const adminRequest = (t: string, g: string): object => ({
  name: t,
  topic: t,
  group: g,
  position: stored.position,
  start: 'OFFSET',
  messageId: ID,
  transactionId: ID,
  key: ID,
  text: ID,
});

function remotingRequest(topic: string, g: string): [Fields, object] {
  const groups = { consumerGroup: g, group: g, groupName: g, producerGroup: 'senders' };
  const query = { key: ID, offset: stored.position, maxNum: 1, index: 0, count: 1, timestamp: -1 };
  const fields = {
    ...pullFields(topic),
    b: topic,
    parentTopic: topic,
    ...groups,
    ...query,
    username: 'reader',
    subject: 'User:reader',
    clientId: MEMBER,
    commitOffset: 1,
    beginTimestamp: 0,
    endTimestamp: Date.now(),
  };
  const lists = { topicConfigList: [{ topicName: topic }], groupConfigList: [groups] };
  const subscription = { topic, subString: '*', expressionType: 'TAG', subVersion: 1 };
  const consumerDataSet = [
    { groupName: g, messageModel: 'CLUSTERING', subscriptionDataSet: [subscription] },
  ];
  const mqSet = ['broker-a', 'broker-b'].map((brokerName) => ({ topic, brokerName, queueId: 0 }));
  const client = { clientID: MEMBER, consumerDataSet, subscriptionData: subscription };
  return [fields, { ...fields, ...lists, ...client, mqSet, acks: [{ c: g, t: topic, b: [1] }] }];
}

describe('the ACLs', () => {
  beforeAll(() => {
    isIntercepting = true;
  });

  test.each([
    ['broker', MESSAGING, MESSAGING_ROWS, messagingRequest],
    ['broker', ADMIN, ADMIN_ROWS, adminRequest],
    ['broker', 'raftmq.peer.v1.Peer', PEER_ROWS, () => ({})],
    ['broker', 'raftmq.peer.v1.Cluster', { SyncMetadata: 'B' }, () => ({})],
    ['broker', HEALTH_SERVICE, HEALTH_ROWS, () => ({})],
    ['namesrv', NAMESRV_SERVICE, NAMESRV_ROWS, () => ({})],
    ['namesrv', HEALTH_SERVICE, HEALTH_ROWS, () => ({})],
  ] as const)('decide every RPC at each %s: %s', async (kind, service, rows, defaultRequest) => {
    const methods = Object.keys(rows).filter((title) => !title.includes(' '));
    expect(methods.sort()).toEqual([...loadService(service).keys()].sort());
    const refused = service === MESSAGING ? '40100: ' : 'UNAUTHENTICATED: ';
    const checkAt = async (node: ClusterNode): Promise<void> => {
      const callers = new Map(
        Object.entries(USERS).map(([user, one]) => [user, cluster.grpc(node, one)]),
      );
      for (const [title, row] of Object.entries<Row>(rows)) {
        const [allowed, request] = typeof row === 'string' ? [row, defaultRequest] : row;
        const actual = await actualRow(async (user, t, g) => {
          const outcome = await callers
            .get(user)!
            .outcome(title.split(' ')[0]!, request(t, g), service);
          if (outcome.startsWith(refused)) return outcome.slice(refused.length);
          expect(`${title} ${outcome}`).toContain(kind === 'broker' ? PASSED : 'responded');
          return null;
        }, allowed === 'B');
        expect([node.name, title, actual]).toEqual([node.name, title, expectedRow(allowed)]);
      }
    };
    await Promise.all((await nodesOf(kind)).map(checkAt));
  });

  test.each(['broker', 'namesrv'])('decide every remoting request at each %s', async (kind) => {
    const rows = { ...REMOTING_ROWS, ...(kind === 'namesrv' && NAMESRV_REMOTING_ROWS) };
    expect(Object.keys(rows).sort()).toEqual(Object.keys(requestCode).sort());
    const checkAt = async (node: ClusterNode): Promise<void> => {
      const clients = new Map(
        Object.entries(USERS).map(([user, one]) => [user, cluster.remoting(node, one)]),
      );
      for (const [name, allowed] of Object.entries(rows) as [RequestName, string][]) {
        const actual = await actualRow(async (user, t, g) => {
          const { code, remark } = await clients.get(user)!.call(name, ...remotingRequest(t, g));
          if (allowed === '*') return code === 16 ? remark : null;
          if (remark === PASSED) return null;
          expect({ name, code }).toEqual({ name, code: 16 });
          return remark;
        }, false);
        expect([node.name, name, actual]).toEqual([node.name, name, expectedRow(allowed)]);
      }
    };
    await Promise.all((await nodesOf(kind)).map(checkAt));
  });
});

/** The requests that the ACLs allow a reader, and that fail all the same. Any other must succeed. */
const FAILING_READS = [
  // A reader has no clients.
  ...['Heartbeat of a producer', 'NotifyClientTermination of a producer'],
  // Only a NameServer serves these.
  ...['GET_ROUTEINFO_BY_TOPIC', 'GET_BROKER_CLUSTER_INFO', 'GET_NAMESRV_CONFIG'],
  ...['GET_KV_CONFIG', 'GET_KVLIST_BY_NAMESPACE'],
  // Topic `t` has no lite topics.
  ...['ListLiteTopics', 'GET_PARENT_TOPIC_INFO', 'GET_LITE_TOPIC_INFO'],
  ...['GET_LITE_CLIENT_INFO', 'GET_LITE_GROUP_INFO'],
  // The test has no such client or statistic.
  ...['PrintStack', 'GET_PRODUCER_CONNECTION_LIST', 'VIEW_BROKER_STATS_DATA'],
];

describe('the handlers', () => {
  /** Connections of the administrator, by broker. */
  const admins = new Map<ClusterNode, GrpcCaller>();
  /** The connections of {@link MEMBER}, by broker group. */
  const members = new Map<string, TestRemotingClient>();
  const places = new Map<string, typeof stored>();

  async function ask(node: ClusterNode, method: string, request: object = {}): Promise<object> {
    const call = admins.get(node)!.open(method, request, ADMIN);
    await call.closed;
    expect([method, call.failure]).toEqual([method, null]);
    return call.responses[0]!;
  }

  beforeAll(async () => {
    isIntercepting = false;
    for (const node of cluster.brokers()) admins.set(node, cluster.grpc(node));
    for (const name of ['g', 'own'])
      await cluster.admin.consumerGroups.create({ name, fifo: false, maxAttempts: 3 });
    for (const brokerGroup of ['broker-a', 'broker-b']) {
      const leader = await cluster.leader(brokerGroup);
      for (const [name, type] of Object.entries({ t: 'MIXED', unread: 'MIXED', lite: 'LITE' }))
        await ask(leader, 'PutTopic', { topic: { name, type, queues: 1 }, here: true });
      await ask(leader, 'ResetOffset', { group: 'g', topic: 't', queueId: -1 });
      const member = cluster.remoting(leader);
      members.set(brokerGroup, member);
      await member.send('t', 'body', { UNIQ_KEY: ID, KEYS: ID });
      await member.send('t', 'half', { UNIQ_KEY: ID, TRAN_MSG: true, PGROUP: 'senders' }, { f: 4 });
      await member.send('t', 'delayed', { TIMER_DELAY_SEC: 3_600 });
      const { records, generation } = (await ask(leader, 'ReadRecords', { topic: 't' })) as {
        records: Buffer;
        generation: string;
      };
      places.set(brokerGroup, { position: storedPhysicalOffset(records), generation });
    }
    const other = cluster.grpc(await cluster.leader('broker-c'));
    await cluster.eventually('the other broker group finds the topic', async () =>
      (await other.outcome('QueryOffset', messagingRequest('t', 'g'))).startsWith('20000'),
    );
  });

  /** Renews what would otherwise expire on a busy machine. */
  async function consume(): Promise<void> {
    for (const member of members.values())
      for (const name of ['HEART_BEAT', 'LOCK_BATCH_MQ'] as const)
        await member.ok(name, ...remotingRequest('t', 'g'));
  }

  /** The offsets and readers of a topic, or of all topics, at every broker group. */
  async function queues(topic = ''): Promise<unknown[]> {
    const leaders = await Promise.all(cluster.groups.map((group) => cluster.leader(group)));
    return Promise.all(
      leaders.map(async (leader) => {
        const described = await ask(leader, 'DescribeQueues', { topic, withOffsets: true });
        // The placement of topics changes by itself, while the broker groups exchange metadata.
        return (described as adminProto.DescribeQueuesResponse).topics.map(
          ({ topic: config, queues: ends, readers, cursors }) => ({
            config,
            ends,
            readers,
            cursors,
          }),
        );
      }),
    );
  }

  /** Everything that another user can observe, except rates and the audit log. */
  async function state(): Promise<unknown> {
    const found: Record<string, unknown> = { queues: await queues() };
    for (const group of cluster.groups)
      for (const method of ['ListGroups', 'ListTransactions', 'ListTimers', 'ListAcls'])
        found[`${group} ${method}`] = await ask(await cluster.leader(group), method);
    for (const node of cluster.brokers()) {
      const listed = await ask(node, 'ListClients', { countMax: 100 });
      // The clients of the tests of the ACLs expire by themselves.
      found[`${node.name} clients`] = (listed as adminProto.ListClientsResponse).clients.filter(
        ({ clientId }) => !clientId.startsWith('client-of-'),
      );
    }
    const [fields, claim] = remotingRequest('t', 'g');
    for (const [group, member] of members) {
      const rival = await member.json('LOCK_BATCH_MQ', fields, { ...claim, clientId: 'rival' });
      found[`${group} locks`] = rival;
      found[`${group} members`] = await member.json('GET_CONSUMER_LIST_BY_GROUP', fields);
    }
    return found;
  }

  /**
   * Sends every request of a client or a tool, with the id of {@link MEMBER} where it takes one.
   * @param only restricts the requests to the rows with this letter
   * @returns by request: its row, and `ok`, `refused` or the text of another error
   */
  async function sendAll(node: ClusterNode, user: string, t: string, g: string, only = '') {
    const outcomes: { title: string; allowed: string; outcome: string }[] = [];
    const caller = cluster.grpc(node, credentialsOf(user), MEMBER);
    for (const [service, rows, defaultRequest] of [
      [MESSAGING, MESSAGING_ROWS, messagingRequest],
      [ADMIN, ADMIN_ROWS, adminRequest],
    ] as const)
      for (const [title, row] of Object.entries(rows)) {
        const [allowed, request] = typeof row === 'string' ? [row, defaultRequest] : row;
        if (!allowed.includes(only)) continue;
        const outcome = (await caller.outcome(title.split(' ')[0]!, request(t, g), service))
          .replace(/^(20000|responded).*/s, 'ok')
          .replace(/^(40100|UNAUTHENTICATED).*/s, 'refused');
        outcomes.push({ title, allowed, outcome });
      }
    const client = cluster.remoting(node, credentialsOf(user));
    for (const [title, allowed] of Object.entries(REMOTING_ROWS) as [RequestName, string][]) {
      if (!allowed.includes(only)) continue;
      const { code, remark } = await client.call(title, ...remotingRequest(t, g));
      outcomes.push({ title, allowed, outcome: { 0: 'ok', 16: 'refused' }[code] ?? remark });
    }
    // The forms that name no consumer group, which the ACLs allow every user.
    await caller.outcome('Telemetry', { settings: { clientType: 1, publishing: {} } });
    const producer = { clientID: 'unused-id', producerDataSet: [{ groupName: 'senders' }] };
    await client.ok('HEART_BEAT', {}, producer);
    await client.ok('UNREGISTER_CLIENT', { clientID: MEMBER });
    return outcomes;
  }

  test.each(Object.entries(ROUTES))(
    'change nothing for Get and List, through %s',
    async (route, [brokerGroup, entry]) => {
      stored = places.get(brokerGroup)!;
      const node = await entry();
      await consume();
      const before = await state();
      const forwardedBefore = forwarded;
      const outcomes = await sendAll(node, 'reader', 't', 'g');
      if (route !== 'a leader') expect(forwarded).toBeGreaterThan(forwardedBefore);
      // For a consumer, these would create a topic, a group or an offset.
      await sendAll(node, 'viewer', 'missing', 'missing', 'R');
      for (const topic of ['unread', 'lite', '%RETRY%own'])
        await sendAll(node, 'viewer', topic, 'own', 'R');
      expect(await state()).toEqual(before);

      const wrong = outcomes.filter(({ title, allowed, outcome }) => {
        if (!allowed.includes('R')) return outcome !== 'refused';
        if (FAILING_READS.includes(title)) return false;
        // Most requests are for one broker group, and this one lacks the topic.
        return route === 'another broker group' ? outcome === 'refused' : outcome !== 'ok';
      });
      expect(wrong).toEqual([]);
    },
  );

  // This user changes its own group, so these tests come last.
  test.each(Object.entries(ROUTES))(
    'let Get on a topic add no reader to it, through %s',
    async (_, [brokerGroup, entry]) => {
      stored = places.get(brokerGroup)!;
      const before = await queues('t');
      await sendAll(await entry(), 'tenant', 't', 'own');
      expect(await queues('t')).toEqual(before);
    },
  );
});
