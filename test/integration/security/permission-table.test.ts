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
 * A policy rejects what the ACLs let through, so no handler runs. access-objects.slow.test.ts has the
 * checks that handlers make.
 */

import { beforeAll, expect, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { roleEntries, type ClientCredentials } from '@raftmq/client';
import { NAMESRV_SERVICE, requestCode, type RequestName } from '@raftmq/protocol';
import { HEALTH_SERVICE, loadService } from '@raftmq/rpc';
import { ADMIN, MESSAGING } from '../../harness/grpc-caller.js';
import {
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { type Fields } from '../../harness/remoting-client.js';

/** The request for topic `t` and group `g`, if the service's default request does not suit. */
type Row = string | readonly [allowed: string, request: (t: string, g: string) => object];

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
  ResetOffset: '',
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
  AdvanceOffsets: '',
  WhoAmI: 'ANPCR+',
  GetLastKnownIdentity: 'ANPCR+',
  ListUsers: 'R+',
  ListAcls: 'R+',
  CheckAccess: 'R+',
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
  MeasureProcess: 'R+',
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
  AcceptLoss: '',
  StartScrub: '',
  GetScrubStatus: 'R+',
  FinalizeUpgrade: '',
  PrepareMove: '',
  JoinCluster: '',
  DecommissionBrokerGroup: '',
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
  AskClient: 'B',
  ClientsLost: 'B',
  GetFeatures: 'B',
  GetLogDamage: 'B',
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
  ForwardFrame: 'B',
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
const nodeOf = (kind: string): ClusterNode =>
  kind === 'broker' ? cluster.node() : cluster.nameserver;
let isIntercepting = false;

beforeAll(async () => {
  const [topics, groups] = [['t'], ['g']];
  cluster = await startCluster({
    secure: true,
    nameserver: true,
    // The connections of refused users must last for the whole table, also on a busy machine.
    settings: { unauthenticatedTimeoutMs: '1h' },
    inject: {
      // A stream opens without permissions, so its first message decides.
      policy: (request) =>
        !isIntercepting || (request.method === 'Telemetry' && request.permissions().length === 0)
          ? null
          : new MqError('UNSUPPORTED', PASSED),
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
    ],
  });
  isIntercepting = true;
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
  messageQueue: topicOnly(t),
  clientType: 3,
});
const adminRequest = (t: string, g: string): object => ({ name: t, topic: t, group: g });

test.each([
  ['broker', MESSAGING, MESSAGING_ROWS, messagingRequest],
  ['broker', ADMIN, ADMIN_ROWS, adminRequest],
  ['broker', 'raftmq.peer.v1.Peer', PEER_ROWS, () => ({})],
  ['broker', 'raftmq.peer.v1.Cluster', { SyncMetadata: 'B' }, () => ({})],
  ['broker', HEALTH_SERVICE, HEALTH_ROWS, () => ({})],
  ['namesrv', NAMESRV_SERVICE, NAMESRV_ROWS, () => ({})],
  ['namesrv', HEALTH_SERVICE, HEALTH_ROWS, () => ({})],
] as const)('every RPC at the %s: %s', async (node, service, rows, defaultRequest) => {
  const methods = Object.keys(rows).filter((title) => !title.includes(' '));
  expect(methods.sort()).toEqual([...loadService(service).keys()].sort());
  const callers = new Map(
    Object.entries(USERS).map(([user, one]) => [user, cluster.grpc(nodeOf(node), one)]),
  );
  const refused = service === MESSAGING ? '40100: ' : 'UNAUTHENTICATED: ';
  for (const [title, row] of Object.entries<Row>(rows)) {
    const [allowed, request] = typeof row === 'string' ? [row, defaultRequest] : row;
    const actual = await actualRow(async (user, t, g) => {
      const outcome = await callers
        .get(user)!
        .outcome(title.split(' ')[0]!, request(t, g), service);
      if (outcome.startsWith(refused)) return outcome.slice(refused.length);
      expect(`${title} ${outcome}`).toContain(node === 'broker' ? PASSED : 'responded');
      return null;
    }, allowed === 'B');
    expect({ title, ...actual }).toEqual({ title, ...expectedRow(allowed) });
  }
});

test.each(['broker', 'namesrv'] as const)('every remoting request code at the %s', async (node) => {
  const rows = { ...REMOTING_ROWS, ...(node === 'namesrv' && NAMESRV_REMOTING_ROWS) };
  expect(Object.keys(rows).sort()).toEqual(Object.keys(requestCode).sort());
  const clients = new Map(
    Object.entries(USERS).map(([user, one]) => [user, cluster.remoting(nodeOf(node), one)]),
  );
  for (const [name, allowed] of Object.entries(rows) as [RequestName, string][]) {
    const actual = await actualRow(async (user, topic, g) => {
      const groups = { consumerGroup: g, group: g, groupName: g };
      const fields: Fields = { topic, b: topic, parentTopic: topic, ...groups };
      const lists = { topicConfigList: [{ topicName: topic }], groupConfigList: [groups] };
      const consumerDataSet = [{ groupName: g, subscriptionDataSet: [{ topic }] }];
      const body = { ...fields, ...lists, mqSet: [{ topic }], consumerDataSet };
      const { code, remark } = await clients.get(user)!.call(name, fields, body);
      if (allowed === '*') return code === 16 ? remark : null;
      if (remark === PASSED) return null;
      expect({ name, code }).toEqual({ name, code: 16 });
      return remark;
    }, false);
    expect({ name, ...actual }).toEqual({ name, ...expectedRow(allowed) });
  }
});
