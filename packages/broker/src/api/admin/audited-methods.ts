import { type Change, type GrpcAudit } from '@raftmq/auth';
import { statusCode } from '@raftmq/protocol';
import { type adminProto, type ProtoMethod } from '@raftmq/rpc';

type Admin = adminProto.Admin;

/** @param response null unless the request succeeded */
type Describe<M extends keyof Admin> = (
  request: Admin[M]['request'],
  response: Admin[M]['response'] | null,
) => Change;

const CLUSTER = 'Cluster';
const BACKUP = 'Backup';

function aclText(entries: readonly adminProto.AclEntry[]): string {
  const entryText = (entry: adminProto.AclEntry): string => {
    const { policy, decision, actions, resource, sourceIps } = entry;
    const from = sourceIps.length === 0 ? '' : `from ${sourceIps.join(',')}`;
    return [policy, decision, actions.join(','), resource, from].filter(Boolean).join(' ');
  };
  return entries.map(entryText).join('; ');
}

function userChange(request: adminProto.PutUserRequest): Change {
  const { name, type, status, acl, force } = request;
  const setsPassword = request.password !== '';
  return {
    resource: `User:${name}`,
    details: { type, status, setsPassword, acl: aclText(acl), force: force || undefined },
  };
}

/**
 * What the audit log records of each method of `raftmq.admin.v1.Admin`; null for methods that only
 * read. A new method does not compile without an entry here. A dry run is never recorded.
 */
export const ADMIN_AUDIT: { readonly [M in keyof Admin]: Describe<M> | null } = {
  PutTopic: ({ topic, onDemand, minReadQueues }) => ({
    resource: `Topic:${topic?.name ?? ''}`,
    details: {
      type: topic?.type,
      queues: topic?.queues || undefined,
      minReadQueues: minReadQueues || undefined,
      permission: topic?.permission || undefined,
      onDemand: onDemand || undefined,
    },
  }),
  DeleteTopic: ({ name }) => ({ resource: `Topic:${name}` }),
  PutTopicRetention: ({ topic, retentionMs, retentionBytes }) => ({
    resource: `Topic:${topic}`,
    details: { retentionMs, retentionBytes },
  }),
  PurgeTopic: ({ topic, beforeMs }, response) => ({
    resource: `Topic:${topic}`,
    details: { beforeMs: beforeMs === -1 ? undefined : beforeMs, messages: response?.messages },
  }),

  PutGroup: ({ group }) => ({
    resource: `Group:${group?.name ?? ''}`,
    details: {
      fifo: group?.fifo,
      maxAttempts: group?.maxAttempts || undefined,
      paused: group?.paused,
      consumeFrom: group?.consumeFrom,
      retryPolicy: group?.retryPolicy ? JSON.stringify(group.retryPolicy) : undefined,
    },
  }),
  DeleteGroup: ({ name }) => ({ resource: `Group:${name}` }),
  ResetOffset: ({ group, topic, queueId, target, value }) => ({
    resource: `Group:${group}`,
    details: { topic, queueId: queueId < 0 ? undefined : queueId, target, value },
  }),
  ResendDeadLetters: ({ group, offsets, toTopic }, response) => ({
    resource: `Group:${group}`,
    details: {
      toTopic,
      requested: offsets.length,
      sent: response?.outcomes.filter(({ sent }) => sent).length,
      failed: response?.outcomes.filter(({ code }) => code !== statusCode.OK).length,
    },
  }),
  VerifyMessage: ({ group, messageId }, response) => ({
    resource: `Group:${group}`,
    details: { messageId, clientId: response?.clientId },
  }),
  ResumeTransactions: ({ topic, transactionId }, response) => ({
    resource: `Topic:${topic || '*'}`,
    details: { transactionId, resumed: response?.count },
  }),
  DecideTransaction: ({ topic, transactionId, commit }) => ({
    resource: `Topic:${topic || '*'}`,
    details: { transactionId, commit },
  }),
  RecallDelayedMessage: ({ topic, dueMs, id }) => ({
    resource: `Topic:${topic}`,
    details: { dueMs, id },
  }),

  AppendRecords: ({ topic }) => ({ resource: `Topic:${topic}`, repeats: 'stream' }),
  RecallCopiedTimers: () => ({ resource: 'Topic:*', repeats: 'stream' }),
  AdvanceOffsets: ({ group, topic }) => ({
    resource: `Group:${group}`,
    details: { topic },
    repeats: 'stream',
  }),

  CreateUser: userChange,
  UpdateUser: userChange,
  DeleteUser: ({ name, force }) => ({
    resource: `User:${name}`,
    details: { force: force || undefined },
  }),
  ChangeAcl: ({ user, grant, revoke, replace }) => ({
    resource: `User:${user}`,
    details: { grant: aclText(grant), revoke: aclText(revoke), replace: replace || undefined },
  }),

  // No setting that can be changed is a secret, but a rejected value might be one.
  PutSetting: ({ name, value }, response) => ({
    resource: `Setting:${name}`,
    details: response === null ? {} : { value: value || '(unset)' },
  }),
  PutQuota: ({ kind, name, limits, remove }) => ({
    resource: `Quota:${kind}/${name}`,
    details: {
      set: limits.map((one) => `${one.name}=${one.max < 0 ? 'unlimited' : one.max}`).join(','),
      remove: remove.join(','),
    },
  }),
  DeleteQuota: ({ kind, name }) => ({ resource: `Quota:${kind}/${name}` }),

  TransferLeadership: ({ target }) => ({
    resource: CLUSTER,
    details: { target: target < 0 ? undefined : target },
  }),
  ChangeReplicas: ({ kind, replica }, response) => ({
    resource: CLUSTER,
    details: { change: kind, replica, stage: response?.stage },
    repeats: 'operation',
  }),
  PromoteSlave: ({ brokerGroup }, response) => ({
    resource: `BrokerGroup:${brokerGroup}`,
    details: { lastIndex: response?.lastIndex },
  }),
  FinalizeUpgrade: ({ formatVersion, dryRun }) => ({
    resource: CLUSTER,
    details: { formatVersion, dryRun },
  }),
  PrepareMove: ({ brokerGroup }) => ({
    resource: `BrokerGroup:${brokerGroup}`,
    repeats: 'operation',
  }),
  JoinCluster: (_, response) => ({
    resource: CLUSTER,
    details: { state: response?.brokerGroupState },
    repeats: 'operation',
  }),
  DecommissionBrokerGroup: ({ abandon }, response) => ({
    resource: CLUSTER,
    details: { abandon: abandon.join(','), state: response?.brokerGroupState },
    repeats: 'operation',
  }),
  ForgetBrokerGroup: ({ name }) => ({ resource: `BrokerGroup:${name}` }),

  // A backup changes nothing, but contains everything.
  CopyState: ({ throughIndex }) => ({ resource: BACKUP, details: { throughIndex } }),
  CopyLog: ({ throughIndex }) => ({
    resource: BACKUP,
    details: { throughIndex },
    repeats: 'operation',
  }),

  ListTopics: null,
  ListGroups: null,
  ListDeadLetters: null,
  GetRaftStatus: null,
  MeasureProcess: null,
  GetMessage: null,
  QueryMessages: null,
  ListMessages: null,
  TraceMessage: null,
  PrintStack: null,
  GetTransaction: null,
  ListTransactions: null,
  GetHealth: null,
  ListClients: null,
  ListSettings: null,
  GetDebugInfo: null,
  GetTopicStorage: null,
  ListBrokerGroups: null,
  DescribeQueues: null,
  ReadRecords: null,
  ListTimers: null,
  ReadTimers: null,
  ListAuditEvents: null,
  ListRefusals: null,
  ListQuotas: null,
  WhoAmI: null,
  SummarizeTopics: null,
  SummarizeGroups: null,
  InspectGroup: null,
  GetStats: null,
  CountDeadLetters: null,
  CountDeadLetterReasons: null,
  SearchMessages: null,
  ListDelayedMessages: null,
  ListLiteTopics: null,
  ListUsers: null,
  ListAcls: null,
  CheckAccess: null,
  GetPasswordKeys: null,
};

/** How the audit log reads the calls of a method; null if they are not recorded. */
export function auditOf(name: string, { request, response }: ProtoMethod): GrpcAudit | null {
  const describe = ADMIN_AUDIT[name as keyof Admin] as
    ((request: object, response: object | null) => Change) | null;
  if (describe === null) return null;
  return {
    change(requestBytes, responseBytes) {
      const decoded: { dryRun?: boolean } = request.decode(requestBytes);
      if (decoded.dryRun === true) return null;
      return describe(decoded, responseBytes === null ? null : response.decode(responseBytes));
    },
    status(bytes) {
      const decoded: Partial<adminProto.AdminResult & { result: adminProto.AdminResult | null }> =
        response.decode(bytes);
      const { code = statusCode.OK, message = '' } = decoded.result ?? decoded;
      return { code, message };
    },
  };
}
