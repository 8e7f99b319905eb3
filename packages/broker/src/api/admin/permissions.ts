import {
  onCluster,
  onGroup,
  onSome,
  onTopic,
  type Action,
  type RequiredPermissions,
} from '@raftmq/auth';

/** Resource names in a request. Each method reads only those that its request has. */
export interface Names {
  readonly name: string;
  readonly topic: string;
  readonly group: string;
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

/** The name in a request that holds a whole topic or group. */
const nameIn = (config: unknown): string => (config as Names | null)?.name ?? '';

/** The permissions that each method of `raftmq.admin.v1.Admin` requires. */
export const ADMIN_PERMISSIONS = {
  PutTopic: (request) => [onTopic(nameIn(request.topic), 'Create')],
  DeleteTopic: ({ name }) => [onTopic(name, 'Delete')],
  ListTopics: ({ name }) => [onTopic(name, name === '' ? 'List' : 'Get')],
  SummarizeTopics: ({ name }) => [name === '' ? onSome('Topic', 'List') : onTopic(name, 'Get')],
  GetTopicStorage: topic('Get'),
  PutTopicRetention: topic('Update'),
  PurgeTopic: topic('Delete'),

  PutGroup: (request) => [onGroup(nameIn(request.group), 'Update')],
  DeleteGroup: ({ name }) => [onGroup(name, 'Delete')],
  ListGroups: ({ name }) => [onGroup(name, name === '' ? 'List' : 'Get')],
  SummarizeGroups: () => [onSome('Group', 'List')],
  InspectGroup: group('Get'),
  ResetOffset: group('Update'),
  ListDeadLetters: group('Get'),
  CountDeadLetters: () => [onSome('Group', 'Get')],
  CountDeadLetterReasons: group('Get'),
  ResendDeadLetters: group('Update'),
  PrintStack: group('Get'),
  VerifyMessage: (request) => [onGroup(request.group, 'Update'), onTopic('', 'Get')],

  QueryMessages: topic('Get'),
  ListMessages: topic('Get'),
  SearchMessages: topicOrReadable,
  ListDelayedMessages: topicOrReadable,
  RecallDelayedMessage: topic('Update'),
  ListLiteTopics: topic('Get'),
  GetMessage: anyTopic('Get'),
  TraceMessage: anyTopic('Get'),
  ListTransactions: topic('Get'),
  GetTransaction: anyTopic('Get'),
  ResumeTransactions: anyTopic('Update'),
  DecideTransaction: anyTopic('Update'),

  DescribeQueues: ({ topic: name }) => [onTopic(name, 'Get'), onGroup('', 'Get')],
  ReadRecords: topic('Get'),
  AppendRecords: topic('Update'),
  ListTimers: topic('Get'),
  ReadTimers: anyTopic('Get'),
  RecallCopiedTimers: anyTopic('Update'),
  AdvanceOffsets: group('Update'),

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
  GetRaftStatus: cluster('Get'),
  GetStats: cluster('Get'),
  MeasureProcess: cluster('Get'),
  ListClients: cluster('Get'),
  ListSettings: cluster('Get'),
  ListBrokerGroups: cluster('Get'),
  ListAuditEvents: cluster('Get'),
  ListRefusals: cluster('Get'),
  ListQuotas: cluster('Get'),
  PutQuota: cluster('Update'),
  DeleteQuota: cluster('Update'),
  PutSetting: cluster('Update'),
  TransferLeadership: cluster('Update'),
  ChangeReplicas: cluster('Update'),
  PrepareMove: cluster('Update'),
  JoinCluster: cluster('Update'),
  RetireFromCluster: cluster('Update'),
  ForgetBrokerGroup: cluster('Update'),
  // A backup contains everything, including the key that signs receipt handles.
  CopyState: cluster('Update'),
  CopyLog: cluster('Update'),
} satisfies Record<string, RequiredPermissions<Names>>;

/** The methods with declared permissions. No other method can be registered. */
export type AdminMethod = keyof typeof ADMIN_PERMISSIONS;
