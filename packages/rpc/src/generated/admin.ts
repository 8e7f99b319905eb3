// Generated from proto/raftmq/admin/v1/admin.proto by `npm run generate:proto`. Do not edit.
export declare namespace adminProto {
  interface Admin {
    AdvanceOffsets: { kind: 'unary'; request: AdvanceOffsetsRequest; response: AdminResult };
    AppendRecords: { kind: 'unary'; request: AppendRecordsRequest; response: AppendRecordsResponse };
    ChangeAcl: { kind: 'unary'; request: ChangeAclRequest; response: AccessChange };
    ChangeReplicas: { kind: 'unary'; request: ChangeReplicasRequest; response: ChangeReplicasResponse };
    CheckAccess: { kind: 'unary'; request: CheckAccessRequest; response: CheckAccessResponse };
    CopyLog: { kind: 'unary'; request: CopyLogRequest; response: CopyLogResponse };
    CopyState: { kind: 'serverStream'; request: CopyStateRequest; response: CopyStateResponse };
    CountDeadLetterReasons: { kind: 'unary'; request: CountDeadLetterReasonsRequest; response: CountDeadLetterReasonsResponse };
    CountDeadLetters: { kind: 'unary'; request: CountDeadLettersRequest; response: CountDeadLettersResponse };
    CreateUser: { kind: 'unary'; request: PutUserRequest; response: AccessChange };
    DecideTransaction: { kind: 'unary'; request: DecideTransactionRequest; response: AdminResult };
    DeleteGroup: { kind: 'unary'; request: DeleteGroupRequest; response: AdminResult };
    DeleteQuota: { kind: 'unary'; request: DeleteQuotaRequest; response: AdminResult };
    DeleteTopic: { kind: 'unary'; request: DeleteTopicRequest; response: AdminResult };
    DeleteUser: { kind: 'unary'; request: DeleteUserRequest; response: AccessChange };
    DescribeQueues: { kind: 'unary'; request: DescribeQueuesRequest; response: DescribeQueuesResponse };
    FinalizeUpgrade: { kind: 'unary'; request: FinalizeUpgradeRequest; response: AdminResult };
    ForgetBrokerGroup: { kind: 'unary'; request: ForgetBrokerGroupRequest; response: AdminResult };
    GetDebugInfo: { kind: 'unary'; request: GetDebugInfoRequest; response: DebugInfo };
    GetHealth: { kind: 'unary'; request: GetHealthRequest; response: GetHealthResponse };
    GetMessage: { kind: 'unary'; request: GetMessageRequest; response: MessagesResponse };
    GetPasswordKeys: { kind: 'unary'; request: GetPasswordKeysRequest; response: GetPasswordKeysResponse };
    GetRaftStatus: { kind: 'unary'; request: RaftStatusRequest; response: RaftStatusResponse };
    GetStats: { kind: 'unary'; request: GetStatsRequest; response: GetStatsResponse };
    GetTopicStorage: { kind: 'unary'; request: TopicName; response: TopicStorage };
    GetTransaction: { kind: 'unary'; request: GetTransactionRequest; response: TransactionsResponse };
    InspectGroup: { kind: 'unary'; request: InspectGroupRequest; response: InspectGroupResponse };
    JoinCluster: { kind: 'unary'; request: JoinClusterRequest; response: MoveProgress };
    ListAcls: { kind: 'unary'; request: ListAclsRequest; response: ListAclsResponse };
    ListAuditEvents: { kind: 'unary'; request: ListAuditEventsRequest; response: ListAuditEventsResponse };
    ListBrokerGroups: { kind: 'unary'; request: ListBrokerGroupsRequest; response: ListBrokerGroupsResponse };
    ListClients: { kind: 'unary'; request: ListClientsRequest; response: ListClientsResponse };
    ListDeadLetters: { kind: 'unary'; request: ListDeadLettersRequest; response: ListDeadLettersResponse };
    ListDelayedMessages: { kind: 'unary'; request: ListDelayedMessagesRequest; response: ListDelayedMessagesResponse };
    ListGroups: { kind: 'unary'; request: ListGroupsRequest; response: ListGroupsResponse };
    ListLiteTopics: { kind: 'unary'; request: ListLiteTopicsRequest; response: ListLiteTopicsResponse };
    ListMessages: { kind: 'unary'; request: ListMessagesRequest; response: MessagesResponse };
    ListQuotas: { kind: 'unary'; request: ListQuotasRequest; response: ListQuotasResponse };
    ListRefusals: { kind: 'unary'; request: ListRefusalsRequest; response: ListRefusalsResponse };
    ListSettings: { kind: 'unary'; request: ListSettingsRequest; response: ListSettingsResponse };
    ListTimers: { kind: 'unary'; request: ListTimersRequest; response: ListTimersResponse };
    ListTopics: { kind: 'unary'; request: ListTopicsRequest; response: ListTopicsResponse };
    ListTransactions: { kind: 'unary'; request: ListTransactionsRequest; response: TransactionsResponse };
    ListUsers: { kind: 'unary'; request: ListUsersRequest; response: ListUsersResponse };
    MeasureProcess: { kind: 'unary'; request: MeasureProcessRequest; response: MeasureProcessResponse };
    PrepareMove: { kind: 'unary'; request: PrepareMoveRequest; response: PrepareMoveResponse };
    PrintStack: { kind: 'unary'; request: PrintStackRequest; response: PrintStackResponse };
    PromoteSlave: { kind: 'unary'; request: PromoteSlaveRequest; response: PromoteSlaveResponse };
    PurgeTopic: { kind: 'unary'; request: PurgeTopicRequest; response: PurgeTopicResponse };
    PutGroup: { kind: 'unary'; request: PutGroupRequest; response: AdminResult };
    PutQuota: { kind: 'unary'; request: PutQuotaRequest; response: AdminResult };
    PutSetting: { kind: 'unary'; request: PutSettingRequest; response: AdminResult };
    PutTopic: { kind: 'unary'; request: PutTopicRequest; response: AdminResult };
    PutTopicRetention: { kind: 'unary'; request: PutTopicRetentionRequest; response: AdminResult };
    QueryMessages: { kind: 'unary'; request: QueryMessagesRequest; response: MessagesResponse };
    ReadRecords: { kind: 'unary'; request: ReadRecordsRequest; response: ReadRecordsResponse };
    ReadTimers: { kind: 'unary'; request: TimerNames; response: ReadTimersResponse };
    RecallCopiedTimers: { kind: 'unary'; request: TimerNames; response: AdminResult };
    RecallDelayedMessage: { kind: 'unary'; request: RecallDelayedMessageRequest; response: AdminResult };
    ResendDeadLetters: { kind: 'unary'; request: ResendDeadLettersRequest; response: ResendDeadLettersResponse };
    ResetOffset: { kind: 'unary'; request: ResetOffsetRequest; response: ResetOffsetResponse };
    ResumeTransactions: { kind: 'unary'; request: ResumeTransactionsRequest; response: ResumeTransactionsResponse };
    RetireFromCluster: { kind: 'unary'; request: DecommissionRequest; response: MoveProgress };
    SearchMessages: { kind: 'unary'; request: SearchMessagesRequest; response: SearchMessagesResponse };
    SummarizeGroups: { kind: 'unary'; request: SummarizeGroupsRequest; response: SummarizeGroupsResponse };
    SummarizeTopics: { kind: 'unary'; request: SummarizeTopicsRequest; response: SummarizeTopicsResponse };
    TraceMessage: { kind: 'unary'; request: TraceMessageRequest; response: TraceMessageResponse };
    TransferLeadership: { kind: 'unary'; request: TransferLeadershipRequest; response: AdminResult };
    UpdateUser: { kind: 'unary'; request: PutUserRequest; response: AccessChange };
    VerifyMessage: { kind: 'unary'; request: VerifyMessageRequest; response: VerifyMessageResponse };
    WhoAmI: { kind: 'unary'; request: WhoAmIRequest; response: WhoAmIResponse };
  }
  interface AccessChange {
    readonly result: AdminResult | null;
    readonly warnings: readonly string[];
  }
  interface AccessCheck {
    readonly resource: string;
    readonly action: string;
    readonly allowed: boolean;
    readonly reason: string;
    readonly entry: AclEntry | null;
  }
  interface AclEntry {
    readonly resource: string;
    readonly actions: readonly string[];
    readonly decision: string;
    readonly sourceIps: readonly string[];
    readonly policy: string;
  }
  interface AdminResult {
    readonly code: number;
    readonly message: string;
  }
  interface AdvanceOffsetsRequest {
    readonly group: string;
    readonly topic: string;
    readonly generation: string;
    readonly offsets: readonly QueueOffset[];
  }
  interface AppendRecordsRequest {
    readonly topic: string;
    readonly generation: string;
    readonly queues: number;
    readonly name: string;
    readonly key: string;
    readonly version: number;
    readonly nextOffset: number;
    readonly note: string;
    readonly copies: readonly RecordCopy[];
    readonly messageGroups: readonly string[];
  }
  interface AppendRecordsResponse {
    readonly result: AdminResult | null;
    readonly cursor: CopyCursor | null;
  }
  interface AuditDetail {
    readonly name: string;
    readonly value: string;
  }
  interface AuditEvent {
    readonly timeMs: number;
    readonly sequence: number;
    readonly kind: string;
    readonly user: string;
    readonly address: string;
    readonly api: string;
    readonly action: string;
    readonly resource: string;
    readonly details: readonly AuditDetail[];
    readonly result: string;
    readonly error: string;
    readonly count: number;
  }
  interface BrokerGroupStateEntry {
    readonly name: string;
    readonly state: string;
  }
  interface ChangeAclRequest {
    readonly user: string;
    readonly grant: readonly AclEntry[];
    readonly replace: boolean;
    readonly revoke: readonly AclEntry[];
  }
  interface ChangeReplicasRequest {
    readonly kind: string;
    readonly replica: string;
  }
  interface ChangeReplicasResponse {
    readonly result: AdminResult | null;
    readonly stage: string;
    readonly entriesBehind: number;
    readonly voters: readonly number[];
  }
  interface CheckAccessRequest {
    readonly user: string;
    readonly requests: readonly AclEntry[];
    readonly sourceIp: string;
  }
  interface CheckAccessResponse {
    readonly result: AdminResult | null;
    readonly checks: readonly AccessCheck[];
  }
  interface ClientTopic {
    readonly topic: string;
    readonly filter: string;
    readonly held: number;
    readonly heldMs: number;
  }
  interface CopyCursor {
    readonly id: number;
    readonly name: string;
    readonly key: string;
    readonly version: number;
    readonly nextOffset: number;
    readonly count: number;
    readonly note: string;
  }
  interface CopyLogRequest {
    readonly afterIndex: number;
    readonly afterTerm: number;
    readonly throughIndex: number;
  }
  interface CopyLogResponse {
    readonly result: AdminResult | null;
    readonly gone: boolean;
    readonly entries: Buffer;
  }
  interface CopyStateRequest {
    readonly throughIndex: number;
  }
  interface CopyStateResponse {
    readonly result: AdminResult | null;
    readonly block: Buffer;
  }
  interface CountDeadLetterReasonsRequest {
    readonly group: string;
  }
  interface CountDeadLetterReasonsResponse {
    readonly result: AdminResult | null;
    readonly reasons: readonly DeadLetterReasonCount[];
    readonly uncounted: number;
  }
  interface CountDeadLettersRequest {
  }
  interface CountDeadLettersResponse {
    readonly result: AdminResult | null;
    readonly groups: readonly DeadLetterCount[];
  }
  interface DeadLetter {
    readonly queueOffset: number;
    readonly messageId: string;
    readonly originTopic: string;
    readonly originQueueId: number;
    readonly originQueueOffset: number;
    readonly reason: string;
    readonly attempts: number;
    readonly firstDeliveryMs: number;
    readonly lastDeliveryMs: number;
    readonly storedMs: number;
    readonly tag: string;
    readonly keys: readonly string[];
    readonly properties: {[key: string]: string};
    readonly bodySizeBytes: number;
    readonly resent: boolean;
  }
  interface DeadLetterCount {
    readonly group: string;
    readonly total: number;
    readonly waiting: number;
    readonly oldestWaitingMs: number;
    readonly newestMs: number;
  }
  interface DeadLetterReasonCount {
    readonly reason: string;
    readonly originTopic: string;
    readonly count: number;
    readonly oldestMs: number;
    readonly newestMs: number;
  }
  interface DeadLetterSelection {
    readonly reason: string;
    readonly originTopic: string;
    readonly fromMs: number;
    readonly throughMs: number;
    readonly waitingOnly: boolean;
  }
  interface DebugInfo {
    readonly process: string;
    readonly settings: string;
    readonly metrics: string;
    readonly log: string;
    readonly nameservers: readonly string[];
  }
  interface DecideTransactionRequest {
    readonly topic: string;
    readonly transactionId: string;
    readonly commit: boolean;
  }
  interface DecommissionRequest {
    readonly readers: readonly TopicReader[];
    readonly abandon: readonly string[];
  }
  interface DelayedMessage {
    readonly dueMs: number;
    readonly id: number;
    readonly topic: string;
    readonly messageId: string;
    readonly tag: string;
    readonly keys: readonly string[];
    readonly bornMs: number;
    readonly bodySizeBytes: number;
  }
  interface DeleteGroupRequest {
    readonly name: string;
    readonly dryRun: boolean;
  }
  interface DeleteQuotaRequest {
    readonly kind: string;
    readonly name: string;
  }
  interface DeleteTopicRequest {
    readonly name: string;
  }
  interface DeleteUserRequest {
    readonly name: string;
    readonly force: boolean;
  }
  interface DescribeQueuesRequest {
    readonly topic: string;
    readonly withOffsets: boolean;
  }
  interface DescribeQueuesResponse {
    readonly result: AdminResult | null;
    readonly topics: readonly TopicQueues[];
    readonly brokerGroups: readonly BrokerGroupStateEntry[];
    readonly groups: readonly GroupCreation[];
  }
  interface FinalizeUpgradeRequest {
    readonly formatVersion: number;
    readonly dryRun: boolean;
  }
  interface Finding {
    readonly code: string;
    readonly failing: boolean;
    readonly what: string;
    readonly remedy: string;
    readonly parameters: {[key: string]: string};
  }
  interface ForgetBrokerGroupRequest {
    readonly name: string;
  }
  interface FoundMessage {
    readonly state: string;
    readonly topic: string;
    readonly queueId: number;
    readonly queueOffset: number;
    readonly position: number;
    readonly messageId: string;
    readonly offsetMessageId: string;
    readonly tag: string;
    readonly keys: readonly string[];
    readonly messageGroup: string;
    readonly userProperties: readonly MessageProperty[];
    readonly bornTimestamp: number;
    readonly bornHost: string;
    readonly storeTimestamp: number;
    readonly storeHost: string;
    readonly dueTimestamp: number;
    readonly bodySize: number;
    readonly body: Buffer;
    readonly gzip: boolean;
    readonly entryIndex: number;
    readonly entryTerm: number;
  }
  interface GetDebugInfoRequest {
    readonly nameserver: string;
  }
  interface GetHealthRequest {
  }
  interface GetHealthResponse {
    readonly findings: readonly Finding[];
    readonly leaderChanges: readonly LeaderChange[];
    readonly nowMs: number;
    readonly facts: NodeFacts | null;
  }
  interface GetMessageRequest {
    readonly messageId: string;
    readonly topic: string;
    readonly bodySizeMax: number;
  }
  interface GetPasswordKeysRequest {
  }
  interface GetPasswordKeysResponse {
    readonly keyIds: readonly string[];
    readonly users: number;
    readonly unreadable: number;
    readonly needSecondSecret: number;
  }
  interface GetStatsRequest {
    readonly maxAgeMs: number;
  }
  interface GetStatsResponse {
    readonly result: AdminResult | null;
    readonly inRate: number;
    readonly inBytesRate: number;
    readonly outRate: number;
    readonly outBytesRate: number;
    readonly lag: number;
    readonly deadLetters: number;
    readonly topics: number;
    readonly groups: number;
  }
  interface GetTransactionRequest {
    readonly transactionId: string;
  }
  interface Group {
    readonly name: string;
    readonly fifo: boolean;
    readonly maxAttempts: number;
    readonly retryPolicy: GroupRetryPolicy | null;
    readonly consumeFrom: string;
    readonly consumeFromTimestampMs: number;
    readonly paused: boolean;
    readonly liteWildcard: boolean;
  }
  interface GroupConsumeStatus {
    readonly group: string;
    readonly status: string;
  }
  interface GroupCreation {
    readonly name: string;
    readonly createdIndex: number;
  }
  interface GroupLag {
    readonly group: string;
    readonly lag: number;
  }
  interface GroupProgress {
    readonly topic: string;
    readonly queueId: number;
    readonly committedOffset: number;
    readonly maxOffset: number;
    readonly inFlight: number;
    readonly lag: number;
    readonly lagEstimated: boolean;
    readonly refused: number;
  }
  interface GroupRetryPolicy {
    readonly waitsMs: readonly number[];
    readonly initialMs: number;
    readonly maxMs: number;
    readonly multiplier: number;
  }
  interface GroupStats {
    readonly group: Group | null;
    readonly progress: readonly GroupProgress[];
    readonly conflicts: readonly SubscriptionConflict[];
  }
  interface GroupSummary {
    readonly group: Group | null;
    readonly clientIds: readonly string[];
    readonly deadLetters: number;
    readonly conflictTopic: string;
    readonly topics: readonly SubscriptionSummary[];
  }
  interface InspectGroupRequest {
    readonly group: string;
    readonly countMax: number;
    readonly stalledAfterMs: number;
  }
  interface InspectGroupResponse {
    readonly result: AdminResult | null;
    readonly summary: GroupSummary | null;
    readonly queues: readonly QueueDetail[];
    readonly conflicts: readonly SubscriptionConflict[];
    readonly openMessages: readonly OpenMessage[];
    readonly unmatchedTags: readonly TopicTags[];
  }
  interface JoinClusterRequest {
  }
  interface KnownBrokerGroup {
    readonly name: string;
    readonly replicas: readonly ReplicaAddress[];
  }
  interface KnownClient {
    readonly clientId: string;
    readonly clientType: number;
    readonly group: string;
    readonly sdk: string;
    readonly address: string;
    readonly topics: readonly ClientTopic[];
    readonly protocol: string;
  }
  interface LeaderChange {
    readonly term: number;
    readonly leaderId: number;
    readonly previousTerm: number;
    readonly previousId: number;
    readonly cause: string;
    readonly electedAtMs: number;
    readonly leaderlessMs: number;
  }
  interface ListAclsRequest {
    readonly user: string;
    readonly resourceFilter: string;
    readonly cursor: string;
  }
  interface ListAclsResponse {
    readonly result: AdminResult | null;
    readonly acls: readonly UserAcl[];
    readonly nextCursor: string;
  }
  interface ListAuditEventsRequest {
    readonly kind: string;
    readonly user: string;
    readonly action: string;
    readonly resource: string;
    readonly result: string;
    readonly fromMs: number;
    readonly throughMs: number;
    readonly throughSequence: number;
    readonly countMax: number;
  }
  interface ListAuditEventsResponse {
    readonly events: readonly AuditEvent[];
  }
  interface ListBrokerGroupsRequest {
  }
  interface ListBrokerGroupsResponse {
    readonly cluster: string;
    readonly groups: readonly KnownBrokerGroup[];
  }
  interface ListClientsRequest {
    readonly group: string;
    readonly topic: string;
    readonly clientId: string;
    readonly countMax: number;
  }
  interface ListClientsResponse {
    readonly clients: readonly KnownClient[];
    readonly more: boolean;
  }
  interface ListDeadLettersRequest {
    readonly group: string;
    readonly fromOffset: number;
    readonly countMax: number;
    readonly selection: DeadLetterSelection | null;
  }
  interface ListDeadLettersResponse {
    readonly result: AdminResult | null;
    readonly letters: readonly DeadLetter[];
    readonly nextOffset: number;
    readonly endOffset: number;
    readonly selected: boolean;
  }
  interface ListDelayedMessagesRequest {
    readonly topic: string;
    readonly text: string;
    readonly from: TimerName | null;
    readonly throughMs: number;
    readonly countMax: number;
  }
  interface ListDelayedMessagesResponse {
    readonly result: AdminResult | null;
    readonly messages: readonly DelayedMessage[];
    readonly next: TimerName | null;
  }
  interface ListGroupsRequest {
    readonly name: string;
  }
  interface ListGroupsResponse {
    readonly result: AdminResult | null;
    readonly groups: readonly GroupStats[];
  }
  interface ListLiteTopicsRequest {
    readonly topic: string;
    readonly prefix: string;
    readonly after: string;
    readonly countMax: number;
  }
  interface ListLiteTopicsResponse {
    readonly result: AdminResult | null;
    readonly liteTopics: readonly LiteTopic[];
    readonly total: number;
    readonly more: boolean;
  }
  interface ListMessagesRequest {
    readonly topic: string;
    readonly queueId: number;
    readonly start: string;
    readonly startValue: number;
    readonly countMax: number;
    readonly bodySizeMax: number;
    readonly offsets: readonly number[];
    readonly tag: string;
    readonly sql: string;
    readonly fromTimestamp: number;
    readonly throughTimestamp: number;
    readonly newestFirst: boolean;
    readonly scanMax: number;
  }
  interface ListQuotasRequest {
  }
  interface ListQuotasResponse {
    readonly quotas: readonly Quota[];
    readonly usage: readonly QuotaUsage[];
    readonly identifiesUsers: boolean;
  }
  interface ListRefusalsRequest {
    readonly sinceMs: number;
  }
  interface ListRefusalsResponse {
    readonly refusals: readonly RefusedClient[];
    readonly mode: string;
    readonly startedAtMs: number;
    readonly incomplete: boolean;
  }
  interface ListSettingsRequest {
  }
  interface ListSettingsResponse {
    readonly settings: readonly Setting[];
  }
  interface ListTimersRequest {
    readonly topic: string;
    readonly from: TimerName | null;
  }
  interface ListTimersResponse {
    readonly result: AdminResult | null;
    readonly timers: readonly PendingTimer[];
    readonly next: TimerName | null;
    readonly lastId: number;
  }
  interface ListTopicsRequest {
    readonly name: string;
  }
  interface ListTopicsResponse {
    readonly result: AdminResult | null;
    readonly topics: readonly TopicStats[];
  }
  interface ListTransactionsRequest {
    readonly topic: string;
    readonly state: string;
    readonly countMax: number;
  }
  interface ListUsersRequest {
    readonly name: string;
    readonly filter: string;
    readonly cursor: string;
  }
  interface ListUsersResponse {
    readonly result: AdminResult | null;
    readonly users: readonly User[];
    readonly nextCursor: string;
  }
  interface LiteTopic {
    readonly name: string;
    readonly queueId: number;
    readonly messages: number;
    readonly lastActiveMs: number;
    readonly subscribers: number;
  }
  interface MeasureProcessRequest {
    readonly durationMs: number;
  }
  interface MeasureProcessResponse {
    readonly group: string;
    readonly nodeId: number;
    readonly leads: boolean;
    readonly cpuMs: number;
    readonly longestPauseMs: number;
  }
  interface MessageProperty {
    readonly name: string;
    readonly value: string;
  }
  interface MessagesResponse {
    readonly result: AdminResult | null;
    readonly messages: readonly FoundMessage[];
    readonly nextPosition: number;
    readonly missingBytes: number;
    readonly nextOffsets: readonly number[];
    readonly progress: ScanProgress | null;
  }
  interface MoveProgress {
    readonly result: AdminResult | null;
    readonly brokerGroupState: string;
    readonly topicsMoving: number;
    readonly awaited: readonly string[];
    readonly remains: readonly Remainder[];
  }
  interface NodeFacts {
    readonly version: string;
    readonly nodeVersion: string;
    readonly uptimeMs: number;
    readonly diskUsedBytes: number;
    readonly diskTotalBytes: number;
    readonly logBytes: number;
    readonly memoryUsedBytes: number;
    readonly memoryLimitBytes: number;
  }
  interface OpenMessage {
    readonly topic: string;
    readonly queueId: number;
    readonly queueOffset: number;
    readonly clientId: string;
    readonly attempt: number;
    readonly retrying: boolean;
    readonly openMs: number;
    readonly heldMs: number;
    readonly visibleAtMs: number;
    readonly behind: number;
    readonly messageId: string;
    readonly keys: readonly string[];
  }
  interface PendingTimer {
    readonly dueMs: number;
    readonly id: number;
    readonly topic: string;
    readonly origin: Buffer;
  }
  interface PrepareMoveRequest {
    readonly brokerGroup: string;
  }
  interface PrepareMoveResponse {
    readonly result: AdminResult | null;
    readonly readers: readonly TopicReader[];
    readonly brokerGroupState: string;
  }
  interface PrintStackRequest {
    readonly group: string;
    readonly clientId: string;
    readonly timeoutMs: number;
  }
  interface PrintStackResponse {
    readonly result: AdminResult | null;
    readonly clientId: string;
    readonly stack: string;
    readonly clientIds: readonly string[];
  }
  interface PromoteSlaveRequest {
    readonly brokerGroup: string;
    readonly dryRun: boolean;
  }
  interface PromoteSlaveResponse {
    readonly result: AdminResult | null;
    readonly nodeId: number;
    readonly oldMasterId: number;
    readonly synchronous: boolean;
    readonly lastIndex: number;
    readonly lastStoredAtMs: number;
    readonly logUnverified: boolean;
  }
  interface PurgeTopicRequest {
    readonly topic: string;
    readonly beforeMs: number;
    readonly dryRun: boolean;
  }
  interface PurgeTopicResponse {
    readonly result: AdminResult | null;
    readonly messages: number;
  }
  interface PutGroupRequest {
    readonly group: Group | null;
    readonly createOnly: boolean;
  }
  interface PutQuotaRequest {
    readonly kind: string;
    readonly name: string;
    readonly limits: readonly QuotaLimit[];
    readonly remove: readonly string[];
  }
  interface PutSettingRequest {
    readonly name: string;
    readonly value: string;
  }
  interface PutTopicRequest {
    readonly topic: Topic | null;
    readonly createOnly: boolean;
    readonly here: boolean;
    readonly onDemand: boolean;
    readonly noPermission: boolean;
    readonly minReadQueues: number;
  }
  interface PutTopicRetentionRequest {
    readonly topic: string;
    readonly retentionMs: number;
    readonly retentionBytes: number;
  }
  interface PutUserRequest {
    readonly name: string;
    readonly password: string;
    readonly type: string;
    readonly status: string;
    readonly acl: readonly AclEntry[];
    readonly force: boolean;
    readonly encryptedPassword: Buffer;
    readonly dryRun: boolean;
  }
  interface QueryMessagesRequest {
    readonly topic: string;
    readonly key: string;
    readonly fromTimestamp: number;
    readonly throughTimestamp: number;
    readonly beforePosition: number;
    readonly countMax: number;
    readonly bodySizeMax: number;
  }
  interface QueueCountChange {
    readonly kept: number;
    readonly ends: readonly number[];
  }
  interface QueueDetail {
    readonly progress: GroupProgress | null;
    readonly lagMs: number;
    readonly clientId: string;
  }
  interface QueueOffset {
    readonly queueId: number;
    readonly offset: number;
  }
  interface QueueStats {
    readonly queueId: number;
    readonly minOffset: number;
    readonly maxOffset: number;
  }
  interface Quota {
    readonly kind: string;
    readonly name: string;
    readonly limits: readonly QuotaLimit[];
  }
  interface QuotaLimit {
    readonly name: string;
    readonly max: number;
  }
  interface QuotaUsage {
    readonly kind: string;
    readonly name: string;
    readonly limit: string;
    readonly max: number;
    readonly used: number;
    readonly refused: number;
    readonly isDefault: boolean;
  }
  interface RaftStatusRequest {
    readonly withoutDigest: boolean;
    readonly checkStop: boolean;
  }
  interface RaftStatusResponse {
    readonly cluster: string;
    readonly group: string;
    readonly nodeId: number;
    readonly role: string;
    readonly term: number;
    readonly leaderId: number;
    readonly firstIndex: number;
    readonly lastIndex: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    readonly digest: string;
    readonly voters: readonly number[];
    readonly replicas: readonly ReplicaAddress[];
    readonly recovery: string;
    readonly installedBytes: number;
    readonly pairMode: string;
    readonly slaveId: number;
    readonly stopState: string;
    readonly stopObstacle: string;
    readonly version: string;
    readonly formatVersion: number;
    readonly formatVersionMax: number;
  }
  interface ReadRecordsRequest {
    readonly topic: string;
    readonly queueId: number;
    readonly offset: number;
    readonly countMax: number;
    readonly originsOnly: boolean;
  }
  interface ReadRecordsResponse {
    readonly result: AdminResult | null;
    readonly generation: string;
    readonly minOffset: number;
    readonly maxOffset: number;
    readonly fromOffset: number;
    readonly records: Buffer;
    readonly previousPosition: number;
  }
  interface ReadTimersResponse {
    readonly result: AdminResult | null;
    readonly timers: readonly TimerRecord[];
    readonly count: number;
  }
  interface ReaderOffsets {
    readonly group: string;
    readonly epoch: number;
    readonly offsets: readonly QueueOffset[];
    readonly unacknowledged: number;
  }
  interface ReassignmentFence {
    readonly move: string;
    readonly owners: readonly string[];
    readonly ends: readonly number[];
  }
  interface RecallDelayedMessageRequest {
    readonly topic: string;
    readonly dueMs: number;
    readonly id: number;
  }
  interface RecordCopy {
    readonly record: Buffer;
    readonly queueId: number;
    readonly sourceOffset: number;
    readonly dueMs: number;
  }
  interface RefusedClient {
    readonly user: string;
    readonly host: string;
    readonly clientId: string;
    readonly reason: string;
    readonly resource: string;
    readonly action: string;
    readonly method: string;
    readonly enforced: boolean;
    readonly count: number;
    readonly firstMs: number;
    readonly lastMs: number;
    readonly remedy: string;
  }
  interface Remainder {
    readonly kind: string;
    readonly topic: string;
    readonly group: string;
    readonly count: number;
  }
  interface ReplicaAddress {
    readonly nodeId: number;
    readonly grpcAddress: string;
    readonly raftAddress: string;
  }
  interface ResendDeadLettersRequest {
    readonly group: string;
    readonly offsets: readonly number[];
    readonly toTopic: boolean;
  }
  interface ResendDeadLettersResponse {
    readonly result: AdminResult | null;
    readonly outcomes: readonly ResendOutcome[];
  }
  interface ResendOutcome {
    readonly queueOffset: number;
    readonly code: number;
    readonly message: string;
    readonly sent: boolean;
  }
  interface ResetOffsetRequest {
    readonly group: string;
    readonly topic: string;
    readonly queueId: number;
    readonly target: ResetOffsetRequest_Target;
    readonly value: number;
    readonly dryRun: boolean;
  }
  interface ResetOffsetResponse {
    readonly result: AdminResult | null;
    readonly queues: readonly ResetQueue[];
    readonly unreachedClients: readonly string[];
  }
  interface ResetQueue {
    readonly queueId: number;
    readonly before: number;
    readonly after: number;
  }
  interface ResumeTransactionsRequest {
    readonly topic: string;
    readonly transactionId: string;
  }
  interface ResumeTransactionsResponse {
    readonly result: AdminResult | null;
    readonly count: number;
  }
  interface ScanProgress {
    readonly scanned: number;
    readonly remaining: number;
  }
  interface SearchMessagesRequest {
    readonly text: string;
    readonly topic: string;
    readonly fromTopic: string;
    readonly countMax: number;
    readonly bodySizeMax: number;
  }
  interface SearchMessagesResponse {
    readonly result: AdminResult | null;
    readonly messages: readonly FoundMessage[];
    readonly nextTopic: string;
    readonly more: boolean;
    readonly missingBytes: number;
  }
  interface Setting {
    readonly name: string;
    readonly value: string;
    readonly source: string;
    readonly live: boolean;
    readonly advanced: boolean;
  }
  interface SubscriptionChoice {
    readonly subscribed: boolean;
    readonly filter: string;
    readonly clientCount: number;
    readonly clientIds: readonly string[];
  }
  interface SubscriptionConflict {
    readonly topic: string;
    readonly choices: readonly SubscriptionChoice[];
  }
  interface SubscriptionSummary {
    readonly topic: string;
    readonly lag: number;
    readonly lagEstimated: boolean;
    readonly lagMs: number;
    readonly inFlight: number;
    readonly retrying: number;
    readonly inRate: number;
    readonly outRate: number;
    readonly unreadable: boolean;
    readonly filter: string;
    readonly unmatched: number;
    readonly blocker: OpenMessage | null;
    readonly blockerKind: BlockerKind;
  }
  interface SummarizeGroupsRequest {
    readonly topic: string;
    readonly filter: string;
    readonly maxAgeMs: number;
  }
  interface SummarizeGroupsResponse {
    readonly result: AdminResult | null;
    readonly groups: readonly GroupSummary[];
  }
  interface SummarizeTopicsRequest {
    readonly name: string;
    readonly filter: string;
    readonly maxAgeMs: number;
  }
  interface SummarizeTopicsResponse {
    readonly result: AdminResult | null;
    readonly topics: readonly TopicSummary[];
  }
  interface TimerName {
    readonly dueMs: number;
    readonly id: number;
  }
  interface TimerNames {
    readonly timers: readonly TimerName[];
  }
  interface TimerRecord {
    readonly dueMs: number;
    readonly id: number;
    readonly record: Buffer;
  }
  interface Topic {
    readonly name: string;
    readonly type: string;
    readonly queues: number;
    readonly permission: number;
  }
  interface TopicName {
    readonly topic: string;
  }
  interface TopicQueues {
    readonly topic: Topic | null;
    readonly generation: string;
    readonly createdIndex: number;
    readonly queues: readonly QueueStats[];
    readonly owners: readonly string[];
    readonly firstOwners: readonly string[];
    readonly queueChanges: readonly QueueCountChange[];
    readonly fences: readonly ReassignmentFence[];
    readonly cursors: readonly CopyCursor[];
    readonly openTransactions: number;
    readonly readers: readonly ReaderOffsets[];
    readonly lastPositions: readonly number[];
  }
  interface TopicReader {
    readonly topic: string;
    readonly group: string;
  }
  interface TopicStats {
    readonly topic: Topic | null;
    readonly queues: readonly QueueStats[];
    readonly minReadQueues: number;
  }
  interface TopicStorage {
    readonly result: AdminResult | null;
    readonly sizeBytes: number;
    readonly sizeEstimated: boolean;
    readonly retentionMs: number;
    readonly retentionBytes: number;
  }
  interface TopicSummary {
    readonly topic: Topic | null;
    readonly messages: number;
    readonly sizeBytes: number;
    readonly sizeEstimated: boolean;
    readonly inRate: number;
    readonly inBytesRate: number;
    readonly outRate: number;
    readonly readers: readonly GroupLag[];
    readonly queues: readonly QueueStats[];
    readonly retentionMs: number;
    readonly retentionBytes: number;
  }
  interface TopicTags {
    readonly topic: string;
    readonly tags: readonly string[];
  }
  interface TraceEvent {
    readonly timestamp: number;
    readonly what: string;
    readonly group: string;
    readonly clientId: string;
    readonly leaseId: number;
    readonly invisibleMs: number;
    readonly suspended: boolean;
    readonly position: number;
  }
  interface TraceMessageRequest {
    readonly position: number;
    readonly fromPosition: number;
  }
  interface TraceMessageResponse {
    readonly result: AdminResult | null;
    readonly message: FoundMessage | null;
    readonly events: readonly TraceEvent[];
    readonly groups: readonly GroupConsumeStatus[];
    readonly nextPosition: number;
    readonly missingBytes: number;
    readonly committedOffsets: readonly number[];
  }
  interface Transaction {
    readonly transactionId: string;
    readonly topic: string;
    readonly state: string;
    readonly clientId: string;
    readonly bodySizeBytes: number;
    readonly storedAtMs: number;
    readonly checks: number;
    readonly nextCheckAtMs: number;
    readonly parkedAtMs: number;
    readonly decidedAtMs: number;
    readonly decidedByCheck: boolean;
    readonly message: TransactionMessage | null;
  }
  interface TransactionMessage {
    readonly tag: string;
    readonly keys: readonly string[];
    readonly userProperties: {[key: string]: string};
    readonly messageGroup: string;
    readonly bornTimestampMs: number;
    readonly bornHost: string;
    readonly body: Buffer;
  }
  interface TransactionsResponse {
    readonly result: AdminResult | null;
    readonly transactions: readonly Transaction[];
  }
  interface TransferLeadershipRequest {
    readonly target: number;
  }
  interface User {
    readonly name: string;
    readonly type: string;
    readonly enabled: boolean;
    readonly createdAtMs: number;
    readonly passwordChangedAtMs: number;
    readonly passwordReadable: boolean;
    readonly aclEntries: number;
  }
  interface UserAcl {
    readonly user: string;
    readonly entries: readonly AclEntry[];
  }
  interface VerifyMessageRequest {
    readonly messageId: string;
    readonly topic: string;
    readonly group: string;
    readonly clientId: string;
    readonly timeoutMs: number;
  }
  interface VerifyMessageResponse {
    readonly result: AdminResult | null;
    readonly clientId: string;
    readonly consumed: boolean;
    readonly reason: string;
    readonly clientIds: readonly string[];
  }
  interface WhoAmIRequest {
  }
  interface WhoAmIResponse {
    readonly mode: string;
    readonly hasUsers: boolean;
    readonly name: string;
    readonly type: string;
    readonly readOnly: boolean;
    readonly restricted: boolean;
    readonly revision: number;
  }
  type BlockerKind = 0 | 1 | 2 | 3;
  type ResetOffsetRequest_Target = 0 | 1 | 2 | 3;
}
