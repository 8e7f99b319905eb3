import {
  NO_PERMISSIONS,
  onCluster,
  onGroup,
  onSome,
  onTopic,
  SUPER_USER,
  type Action,
  type RequiredPermissions,
} from '@raftmq/auth';
import { deadLetterTopic } from '@raftmq/protocol';

/** Resource names in a request. Each method reads only those that its request has. */
export interface Names {
  readonly name: string;
  readonly topic: string;
  readonly group: string;
  readonly withoutDigest: boolean;
}

const cluster =
  (action: Action): RequiredPermissions<Names> =>
  () => [onCluster(action)];
const topic =
  (action: Action): RequiredPermissions<Names> =>
  (request) => [onTopic(request.topic, action)];
const group =
  (action: Action): RequiredPermissions<Names> =>
  (request) => [onGroup(request.group, action)];
/** An id or a position can identify a message of any topic, whichever topic the request names. */
const anyTopic =
  (action: Action): RequiredPermissions<Names> =>
  () => [onTopic('', action)];

/** Without a name, the handler returns only the topics that the caller may read. */
const topicOrReadable: RequiredPermissions<Names> = (request) => [
  request.topic === '' ? onSome('Topic', 'Get') : onTopic(request.topic, 'Get'),
];

const superUser: RequiredPermissions<Names> = () => [SUPER_USER];
/** For an operator's change that makes messages appear in a topic. */
const publishing: RequiredPermissions<Names> = (request) => [
  onTopic(request.topic, 'Update'),
  onTopic(request.topic, 'Pub'),
];
/** A change of offsets shows the offsets of the topic, and can subscribe the group to it. */
const groupOffsets: RequiredPermissions<Names> = (request) => [
  onGroup(request.group, 'Update'),
  onTopic(request.topic, 'Sub', 'Get', 'Update'),
];
const deadLetters: RequiredPermissions<Names> = (request) => [
  onGroup(request.group, 'Get'),
  onTopic(deadLetterTopic(request.group), 'Sub', 'Get'),
];

/** The name in a request that holds a whole topic or group. */
const nameIn = (config: unknown): string => (config as Names | null)?.name ?? '';

/** The permissions that each method of `raftmq.admin.v1.Admin` requires. */
export const ADMIN_PERMISSIONS = {
  PutTopic: (request) => [onTopic(nameIn(request.topic), 'Create')],
  DeleteTopic: ({ name }) => [onTopic(name, 'Delete')],
  // The lists contain only what the caller may list.
  ListTopics: ({ name }) => [name === '' ? onSome('Topic', 'List') : onTopic(name, 'Get')],
  SummarizeTopics: ({ name }) => [name === '' ? onSome('Topic', 'List') : onTopic(name, 'Get')],
  GetTopicStorage: topic('Get'),
  PutTopicRetention: topic('Update'),
  PurgeTopic: topic('Delete'),

  PutGroup: (request) => [onGroup(nameIn(request.group), 'Update')],
  DeleteGroup: ({ name }) => [onGroup(name, 'Delete')],
  ListGroups: ({ name }) => [name === '' ? onSome('Group', 'List') : onGroup(name, 'Get')],
  SummarizeGroups: () => [onSome('Group', 'List')],
  InspectGroup: group('Get'),
  ResetOffset: groupOffsets,
  ListDeadLetters: deadLetters,
  CountDeadLetters: () => [onSome('Group', 'Get')],
  CountDeadLetterReasons: group('Get'),
  // The handler also checks where each dead letter goes.
  ResendDeadLetters: group('Update'),
  PrintStack: group('Get'),
  VerifyMessage: (request) => [onGroup(request.group, 'Update'), onTopic('', 'Get')],

  QueryMessages: topic('Get'),
  ListMessages: topic('Get'),
  SearchMessages: topicOrReadable,
  ListDelayedMessages: topicOrReadable,
  RecallDelayedMessage: topic('Update'),
  ListLiteTopics: topic('Get'),
  // These handlers check the topics of the messages that they find.
  GetMessage: ({ topic: name }) => [
    name === '' ? onSome('Topic', 'Sub', 'Get') : onTopic(name, 'Sub', 'Get'),
  ],
  TraceMessage: () => [onSome('Topic', 'Get')],
  ListTransactions: topic('Get'),
  GetTransaction: () => [onSome('Topic', 'Get')],
  ResumeTransactions: publishing,
  DecideTransaction: publishing,

  DescribeQueues: ({ topic: name }) => [onTopic(name, 'Get'), onGroup('', 'Get')],
  ReadRecords: topic('Get'),
  AppendRecords: publishing,
  ListTimers: topic('Get'),
  ReadTimers: anyTopic('Get'),
  RecallCopiedTimers: anyTopic('Update'),
  AdvanceOffsets: groupOffsets,

  WhoAmI: 'anyone',
  ListUsers: cluster('Get'),
  ListAcls: cluster('Get'),
  CheckAccess: cluster('Get'),
  GetPasswordKeys: cluster('Get'),
  // Only a Super user may change a Super user; the handlers check that.
  CreateUser: cluster('Update'),
  UpdateUser: cluster('Update'),
  DeleteUser: cluster('Update'),
  ChangeAcl: cluster('Update'),

  GetHealth: cluster('Get'),
  // Every tool finds the replicas and the leader with these two, as it can at a NameServer.
  GetRaftStatus: ({ withoutDigest }) => (withoutDigest ? [] : [onCluster('Get')]),
  ListBrokerGroups: NO_PERMISSIONS,
  GetStats: cluster('Get'),
  MeasureProcess: cluster('Get'),
  ListClients: cluster('Get'),
  ListSettings: cluster('Get'),
  GetDebugInfo: superUser,
  ListAuditEvents: cluster('Get'),
  ListRefusals: cluster('Get'),
  ListQuotas: cluster('Get'),
  PutQuota: cluster('Update'),
  DeleteQuota: cluster('Update'),
  PutSetting: cluster('Update'),
  TransferLeadership: cluster('Update'),
  // The leader connects to the address in the request, and sends the whole log there.
  ChangeReplicas: superUser,
  PromoteSlave: superUser,
  FinalizeUpgrade: superUser,
  PrepareMove: cluster('Update'),
  JoinCluster: cluster('Update'),
  DecommissionBrokerGroup: cluster('Update'),
  ForgetBrokerGroup: cluster('Update'),
  // A backup contains everything, including the key that signs receipt handles.
  CopyState: superUser,
  CopyLog: superUser,
} satisfies Record<string, RequiredPermissions<Names>>;

/** The methods with declared permissions. No other method can be registered. */
export type AdminMethod = keyof typeof ADMIN_PERMISSIONS;
