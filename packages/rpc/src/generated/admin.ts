// Generated from proto/ by `npm run generate:proto`. Do not edit.
import type { WallMs } from '@raftmq/base';
export declare namespace adminProto {
  interface AcceptLossRequest {
    readonly brokerGroup: string;
    /** Only reports the loss. Any replica does that; only the one in `writer_id` accepts it. */ readonly dryRun: boolean;
    /** The `entries` that a dry run returned. The request is refused if they have changed. */ readonly entries: string;
    /** Likewise, the names of the `archive_files`. */ readonly archiveFiles: readonly string[];
    /** Likewise, the `copy_term`. */ readonly copyTerm: number;
  }
  interface AcceptLossResponse {
    readonly result: AdminResult | null;
    /** The indexes of the lost log entries, such as "12,40-43". Empty if no damage is known. */ readonly entries: string;
    /** The lost messages. The list may be incomplete if `is_applied` is false, or `is_rebuilding_queues` is true. */ readonly queues: readonly LostOffsets[];
    /** Whether a replica has applied all the entries, so that only messages in queues are lost. */ readonly isApplied: boolean;
    /** Whether the types of some entries are unknown. */ readonly hasLostHeaders: boolean;
    /** The replicas that were asked for a copy. */ readonly nodeIds: readonly number[];
    /** The node ID of the replica that accepts the loss. */ readonly writerId: number;
    /** Whether `queues` may lack offsets that a rebuild of the ConsumeQueues has not reached. */ readonly isRebuildingQueues: boolean;
    /** Only if `entries` is empty: up to 200 lost archive files. `queues` then spans their messages, of which intact blocks are kept. */ readonly archiveFiles: readonly LostArchiveFile[];
    /** If not 0, `entries` are not given up, but replaced by an unproven copy whose last entry has this term. */ readonly copyTerm: number;
    /** With `copy_term`: the node ID of the replica that has the copy. */ readonly copyNodeId: number;
  }
  interface AccessChange {
    readonly result: AdminResult | null;
    /** One for each broker group or replica that has not confirmed the change, and for each part without effect. */ readonly warnings: readonly string[];
  }
  interface AccessCheck {
    readonly resource: string;
    readonly action: string;
    readonly allowed: boolean;
    readonly reason: string;
    /** The entry that decided, if any. */ readonly entry: AclEntry | null;
  }
  interface AclEntry {
    /** Topic:NAME, Group:NAME, Cluster:NAME or *. A name that ends with * is a prefix. */ readonly resource: string;
    /** Pub, Sub, Create, Update, Delete, Get, List or All. */ readonly actions: readonly string[];
    /** Allow (the default) or Deny. */ readonly decision: string;
    /** IP addresses or CIDR ranges; empty = any address. */ readonly sourceIps: readonly string[];
    /** Custom (the default) or Default. */ readonly policy: string;
  }
  /** The admin API of one broker group, served on every replica's gRPC port. Followers forward calls to the leader, except those that concern "this replica". After a change to this file, run `npm run generate:proto`. */
  interface Admin {
    /** Creates a topic, or changes its settings. */ PutTopic: { kind: 'unary'; request: PutTopicRequest; response: AdminResult };
    /** Deletes a topic and its messages in the whole cluster. */ DeleteTopic: { kind: 'unary'; request: DeleteTopicRequest; response: AdminResult };
    /** Topics with the offsets of their queues on this broker group. */ ListTopics: { kind: 'unary'; request: ListTopicsRequest; response: ListTopicsResponse };
    /** Creates a consumer group, or replaces its settings. */ PutGroup: { kind: 'unary'; request: PutGroupRequest; response: AdminResult };
    /** Deletes a consumer group and its offsets in the whole cluster. */ DeleteGroup: { kind: 'unary'; request: DeleteGroupRequest; response: AdminResult };
    /** Consumer groups with their progress on this broker group. */ ListGroups: { kind: 'unary'; request: ListGroupsRequest; response: ListGroupsResponse };
    /** The size, rates and lag of topics on this broker group. */ SummarizeTopics: { kind: 'unary'; request: SummarizeTopicsRequest; response: SummarizeTopicsResponse };
    /** The lag, rates, members and blocking messages of consumer groups on this broker group. */ SummarizeGroups: { kind: 'unary'; request: SummarizeGroupsRequest; response: SummarizeGroupsResponse };
    /** The summary of one consumer group, with its queues and its unacknowledged messages. */ InspectGroup: { kind: 'unary'; request: InspectGroupRequest; response: InspectGroupResponse };
    /** The rates and totals of this broker group. */ GetStats: { kind: 'unary'; request: GetStatsRequest; response: GetStatsResponse };
    /** The rates and lag of this broker group in the last hour, as far as this replica has them. */ GetHistory: { kind: 'unary'; request: GetHistoryRequest; response: GetHistoryResponse };
    /** Moves a consumer group's offsets in a topic forward or backward. */ ResetOffset: { kind: 'unary'; request: ResetOffsetRequest; response: ResetOffsetResponse };
    /** Deletes a consumer group's offsets in a topic to which none of its members subscribes. */ DeleteOffsets: { kind: 'unary'; request: DeleteOffsetsRequest; response: DeleteOffsetsResponse };
    /** The first unconsumed message in each queue of a consumer group. */ ListQueueHeads: { kind: 'unary'; request: ListQueueHeadsRequest; response: ListQueueHeadsResponse };
    /** Turns the message that blocks an ordered queue into a dead letter. */ SkipMessage: { kind: 'unary'; request: SkipMessageRequest; response: SkipMessageResponse };
    /** Makes the next waiting retries of a consumer group due, without using up an attempt. */ RetryNow: { kind: 'unary'; request: RetryNowRequest; response: RetryNowResponse };
    /** Opens a lane, or changes its rule. */ PutLane: { kind: 'unary'; request: PutLaneRequest; response: AdminResult };
    /** Begins to close a lane. ListLanes shows the progress. */ CloseLane: { kind: 'unary'; request: CloseLaneRequest; response: AdminResult };
    /** The lanes, and their state at this broker group. */ ListLanes: { kind: 'unary'; request: ListLanesRequest; response: ListLanesResponse };
    /** The dead letters of a consumer group. */ ListDeadLetters: { kind: 'unary'; request: ListDeadLettersRequest; response: ListDeadLettersResponse };
    /** The number of dead letters of every consumer group that has any. */ CountDeadLetters: { kind: 'unary'; request: CountDeadLettersRequest; response: CountDeadLettersResponse };
    /** The dead letters of a consumer group that were not resent or discarded, counted by reason and topic. */ CountDeadLetterReasons: { kind: 'unary'; request: CountDeadLetterReasonsRequest; response: CountDeadLetterReasonsResponse };
    /** Sends dead letters again, to the consumer group that failed or to their topics. */ ResendDeadLetters: { kind: 'unary'; request: ResendDeadLettersRequest; response: ResendDeadLettersResponse };
    /** Marks dead letters as discarded: they no longer wait, and cannot be resent. */ DiscardDeadLetters: { kind: 'unary'; request: DiscardDeadLettersRequest; response: DiscardDeadLettersResponse };
    /** The role, term and log position of this replica. */ GetRaftStatus: { kind: 'unary'; request: RaftStatusRequest; response: RaftStatusResponse };
    /** The CPU time and event loop pauses of this replica's process during the call. */ MeasureProcess: { kind: 'unary'; request: MeasureProcessRequest; response: MeasureProcessResponse };
    /** Transfers the leadership to another replica. */ TransferLeadership: { kind: 'unary'; request: TransferLeadershipRequest; response: AdminResult };
    /** Starts a membership change if necessary, and returns its progress. Repeat it until it is done. */ ChangeReplicas: { kind: 'unary'; request: ChangeReplicasRequest; response: ChangeReplicasResponse };
    /** Makes the called slave the master of its pair. Refused while the master is alive. */ PromoteSlave: { kind: 'unary'; request: PromoteSlaveRequest; response: PromoteSlaveResponse };
    /** Makes the called replica the leader of a broker group that cannot elect one. The call must be signed with the cluster secret. */ RecoverGroup: { kind: 'unary'; request: RecoverGroupRequest; response: AdminResult };
    /** Continues without damaged log entries. Refused while a repair may still succeed. If a replica has a copy that fits but cannot be proven, accepts that copy instead. */ AcceptLoss: { kind: 'unary'; request: AcceptLossRequest; response: AcceptLossResponse };
    /** Starts a pass of the scrub at this replica. If a requested pass is in progress, only its rate changes. */ StartScrub: { kind: 'unary'; request: StartScrubRequest; response: ScrubStatus };
    /** The progress of the scrub at this replica. */ GetScrubStatus: { kind: 'unary'; request: GetScrubStatusRequest; response: ScrubStatus };
    /** Raises the format version of the broker group, irreversibly. Refused unless all its replicas and its witness are running and support the version. */ FinalizeUpgrade: { kind: 'unary'; request: FinalizeUpgradeRequest; response: AdminResult };
    /** Finds messages by message ID or offset message ID. */ GetMessage: { kind: 'unary'; request: GetMessageRequest; response: MessagesResponse };
    /** Finds the messages of a topic by key. */ QueryMessages: { kind: 'unary'; request: QueryMessagesRequest; response: MessagesResponse };
    /** Finds messages by ID or key in all topics that the caller may read. */ SearchMessages: { kind: 'unary'; request: SearchMessagesRequest; response: SearchMessagesResponse };
    /** Reads the messages of a topic without consuming them, optionally through a filter. */ ListMessages: { kind: 'unary'; request: ListMessagesRequest; response: MessagesResponse };
    /** The delayed messages that are not due yet, ordered by delivery time. */ ListDelayedMessages: { kind: 'unary'; request: ListDelayedMessagesRequest; response: ListDelayedMessagesResponse };
    /** Cancels a delayed message, without the recall handle of its producer. */ RecallDelayedMessage: { kind: 'unary'; request: RecallDelayedMessageRequest; response: AdminResult };
    /** The lite topics of a topic of type LITE, ordered by name. */ ListLiteTopics: { kind: 'unary'; request: ListLiteTopicsRequest; response: ListLiteTopicsResponse };
    /** When a message was stored, delivered and acknowledged. */ TraceMessage: { kind: 'unary'; request: TraceMessageRequest; response: TraceMessageResponse };
    /** Runs the listener of one consumer on a stored message, without a delivery. */ VerifyMessage: { kind: 'unary'; request: VerifyMessageRequest; response: VerifyMessageResponse };
    /** The stack traces of one consumer. */ PrintStack: { kind: 'unary'; request: PrintStackRequest; response: PrintStackResponse };
    /** Finds a transaction by transaction ID or message ID. */ GetTransaction: { kind: 'unary'; request: GetTransactionRequest; response: TransactionsResponse };
    /** Transactions without a decision, oldest first. */ ListTransactions: { kind: 'unary'; request: ListTransactionsRequest; response: TransactionsResponse };
    /** Resumes the checks of parked transactions. */ ResumeTransactions: { kind: 'unary'; request: ResumeTransactionsRequest; response: ResumeTransactionsResponse };
    /** Commits or rolls back on behalf of a producer. The first decision is final. */ DecideTransaction: { kind: 'unary'; request: DecideTransactionRequest; response: AdminResult };
    /** The health findings, version and resource usage of this replica, and the leader changes that it has seen. */ GetHealth: { kind: 'unary'; request: GetHealthRequest; response: GetHealthResponse };
    /** The clients of this replica. The leader also reports their in-flight messages. */ ListClients: { kind: 'unary'; request: ListClientsRequest; response: ListClientsResponse };
    /** The settings, metrics and recent log of this replica or of one of its NameServers, without secrets. */ GetDebugInfo: { kind: 'unary'; request: GetDebugInfoRequest; response: DebugInfo };
    /** The effective settings of this replica. */ ListSettings: { kind: 'unary'; request: ListSettingsRequest; response: ListSettingsResponse };
    /** Changes a setting in all brokers of the cluster, while they run. */ PutSetting: { kind: 'unary'; request: PutSettingRequest; response: AdminResult };
    /** The access control mode of this replica, and the user that makes the call. Needs no permission. */ WhoAmI: { kind: 'unary'; request: WhoAmIRequest; response: WhoAmIResponse };
    /** Like WhoAmI, but a replica without a leader responds too, from the users that it last knew. */ GetLastKnownIdentity: { kind: 'unary'; request: WhoAmIRequest; response: WhoAmIResponse };
    /** One page of the users of the cluster, ordered by name. Passwords are never returned. */ ListUsers: { kind: 'unary'; request: ListUsersRequest; response: ListUsersResponse };
    /** Creates a user in the whole cluster. Succeeds if the user exists with the same values. */ CreateUser: { kind: 'unary'; request: PutUserRequest; response: AccessChange };
    /** Changes the password, type or status of a user in the whole cluster. */ UpdateUser: { kind: 'unary'; request: PutUserRequest; response: AccessChange };
    /** Deletes a user and its ACL in the whole cluster. */ DeleteUser: { kind: 'unary'; request: DeleteUserRequest; response: AccessChange };
    /** One page of ACL entries, ordered by user, policy and resource. */ ListAcls: { kind: 'unary'; request: ListAclsRequest; response: ListAclsResponse };
    /** Grants, denies or revokes permissions of one user. All entries are applied, or none. */ ChangeAcl: { kind: 'unary'; request: ChangeAclRequest; response: AccessChange };
    /** Explains whether a user would be allowed to perform actions on resources. */ CheckAccess: { kind: 'unary'; request: CheckAccessRequest; response: CheckAccessResponse };
    /** The keys of this replica for the encryption of passwords, and how many passwords need them. */ GetPasswordKeys: { kind: 'unary'; request: GetPasswordKeysRequest; response: GetPasswordKeysResponse };
    /** The size and the retention limits of a topic on this broker group. */ GetTopicStorage: { kind: 'unary'; request: TopicName; response: TopicStorage };
    /** Limits a topic by age and size. */ PutTopicRetention: { kind: 'unary'; request: PutTopicRetentionRequest; response: AdminResult };
    /** Deletes the messages of a topic, and keeps the topic. */ PurgeTopic: { kind: 'unary'; request: PurgeTopicRequest; response: PurgeTopicResponse };
    /** Broker groups that the cluster has, also those that are down. */ ListBrokerGroups: { kind: 'unary'; request: ListBrokerGroupsRequest; response: ListBrokerGroupsResponse };
    /** Checks that this broker group can take part in a join or decommission. Changes nothing. */ PrepareMove: { kind: 'unary'; request: PrepareMoveRequest; response: PrepareMoveResponse };
    /** Moves a part of the message groups to this broker group. Repeat it until no topic is moving. */ JoinCluster: { kind: 'unary'; request: JoinClusterRequest; response: MoveProgress };
    /** Decommissions this broker group: it gives up its message groups and stops accepting sends. Repeat it until the group has left. */ DecommissionBrokerGroup: { kind: 'unary'; request: DecommissionRequest; response: MoveProgress };
    /** Takes the writable queues of this broker group out of the routes, or puts them back. */ DrainBrokerGroup: { kind: 'unary'; request: DrainBrokerGroupRequest; response: DrainBrokerGroupResponse };
    /** Makes the times that users see follow the clock of the leader. */ CorrectClock: { kind: 'unary'; request: CorrectClockRequest; response: CorrectClockResponse };
    /** Removes a permanently lost broker group from the metadata. It is added again if it returns. */ ForgetBrokerGroup: { kind: 'unary'; request: ForgetBrokerGroupRequest; response: AdminResult };
    /** A snapshot of this replica's state for a backup, with the range of log entries that it needs. */ CopyState: { kind: 'serverStream'; request: CopyStateRequest; response: CopyStateResponse };
    /** Log entries of this replica, in their on-disk format. */ CopyLog: { kind: 'unary'; request: CopyLogRequest; response: CopyLogResponse };
    /** Bytes of an archive file, from the disk of this replica or from S3. */ CopyArchive: { kind: 'unary'; request: CopyArchiveRequest; response: CopyArchiveResponse };
    /** Queue bounds, progress of copies and consumer offsets, as of one moment (docs/internals/adr/0029). */ DescribeQueues: { kind: 'unary'; request: DescribeQueuesRequest; response: DescribeQueuesResponse };
    /** The messages of a queue as they are stored, including expired messages. */ ReadRecords: { kind: 'unary'; request: ReadRecordsRequest; response: ReadRecordsResponse };
    /** Stores exact copies of records and advances their progress, atomically and at most once. */ AppendRecords: { kind: 'unary'; request: AppendRecordsRequest; response: AppendRecordsResponse };
    /** The delayed messages and retries that are not due yet, ordered by delivery time. */ ListTimers: { kind: 'unary'; request: ListTimersRequest; response: ListTimersResponse };
    /** The stored messages of timers. Timers that have ended are left out. */ ReadTimers: { kind: 'unary'; request: TimerNames; response: ReadTimersResponse };
    /** Cancels timers that AppendRecords stored. Other timers, and timers that have ended, are skipped. */ RecallCopiedTimers: { kind: 'unary'; request: TimerNames; response: AdminResult };
    /** Commits consumer offsets. An offset never moves back. */ AdvanceOffsets: { kind: 'unary'; request: AdvanceOffsetsRequest; response: AdminResult };
    /** The recent events in the audit log of this replica. */ ListAuditEvents: { kind: 'unary'; request: ListAuditEventsRequest; response: ListAuditEventsResponse };
    /** The clients that this replica has refused, or would have refused in audit mode. */ ListRefusals: { kind: 'unary'; request: ListRefusalsRequest; response: ListRefusalsResponse };
    /** Creates a quota for the whole cluster, or changes some of its limits. */ PutQuota: { kind: 'unary'; request: PutQuotaRequest; response: AdminResult };
    /** Deletes a quota in the whole cluster. */ DeleteQuota: { kind: 'unary'; request: DeleteQuotaRequest; response: AdminResult };
    /** The quotas, and their use at this replica. */ ListQuotas: { kind: 'unary'; request: ListQuotasRequest; response: ListQuotasResponse };
    /** The progress of a migration from a running Apache RocketMQ cluster. */ GetMigration: { kind: 'unary'; request: GetMigrationRequest; response: GetMigrationResponse };
    /** Stores progress of that migration for the whole cluster. Always call the same broker group. */ PutMigration: { kind: 'unary'; request: PutMigrationRequest; response: AdminResult };
  }
  interface AdminResult {
    /** A code of apache.rocketmq.v2.Code; 20000 = done. */ readonly code: number;
    /** The failure and its remedy. */ readonly message: string;
  }
  interface AdvanceOffsetsRequest {
    /** The group must exist. */ readonly group: string;
    readonly topic: string;
    /** Nothing changes unless the topic has this generation. */ readonly generation: string;
    readonly offsets: readonly QueueOffset[];
  }
  interface AppendRecordsRequest {
    readonly topic: string;
    /** Nothing is stored unless the topic has this generation and this number of queues. */ readonly generation: string;
    readonly queues: number;
    /** The progress record: at most 255 bytes of name, 2,048 of key and 255 of note. */ readonly name: string;
    readonly key: string;
    /** Nothing is stored unless the progress record has this version; 0 = it does not exist. */ readonly version: number;
    readonly nextOffset: number;
    readonly note: string;
    /** At most 4,096 records and 8 MiB, or one larger record. May be empty. */ readonly copies: readonly RecordCopy[];
    /** Nothing is stored unless this broker group owns these message groups. */ readonly messageGroups: readonly string[];
  }
  interface AppendRecordsResponse { readonly result: AdminResult | null; readonly cursor: CopyCursor | null; }
  interface AuditDetail { readonly name: string; readonly value: string; }
  interface AuditEvent {
    readonly timeMs: WallMs;
    /** The time in microseconds, made unique at this replica. */ readonly sequence: number;
    /** change or refusal. */ readonly kind: string;
    /** Empty for an anonymous client. */ readonly user: string;
    readonly address: string;
    readonly api: string;
    readonly action: string;
    readonly resource: string;
    readonly details: readonly AuditDetail[];
    /** success, failure, unknown, refused or would-refuse. */ readonly result: string;
    readonly error: string;
    /** The number of requests that the event stands for. */ readonly count: number;
  }
  type BlockerKind = 0 | 1 | 2 | 3;
  interface BrokerGroupPermission { readonly brokerGroup: string; readonly permission: number; }
  /** The state is spelled as in MoveProgress. */
  interface BrokerGroupStateEntry { readonly name: string; readonly state: string; }
  interface ChangeAclRequest {
    readonly user: string;
    /** The actions are added to the entry of each resource. */ readonly grant: readonly AclEntry[];
    /** The entries in grant overwrite the existing entries of their resources. */ readonly replace: boolean;
    /** The actions are removed from the entry of each resource. Without actions, the entry is removed. */ readonly revoke: readonly AclEntry[];
  }
  interface ChangeReplicasRequest {
    /** add, remove, replace. */ readonly kind: string;
    /** id@raftHost:raftPort@grpcHost:grpcPort, or id@host:port@witness; to remove one, its id alone. */ readonly replica: string;
    /** Removes or replaces a replica that may have the only copy of some messages. */ readonly allowMessageLoss: boolean;
  }
  interface ChangeReplicasResponse {
    readonly result: AdminResult | null;
    /** waiting, connecting, installing, learning, committing, done. */ readonly stage: string;
    /** While learning. */ readonly entriesBehind: number;
    readonly voters: readonly number[];
    /** In the response that starts the change: a risk that the operator must know of. Otherwise empty. */ readonly warning: string;
    /** For an added or replacing replica. Absent if that is unknown. */ readonly lackedArchive: LackedArchive | null;
  }
  interface CheckAccessRequest {
    readonly user: string;
    /** Only the resource and the actions are read. Each action is checked separately. */ readonly requests: readonly AclEntry[];
    /** The address of the client. Default: the address of the caller. */ readonly sourceIp: string;
  }
  interface CheckAccessResponse { readonly result: AdminResult | null; readonly checks: readonly AccessCheck[]; }
  interface ClientTopic {
    /** The name of the topic. */ readonly topic: string;
    /** The filter: `*`, `TAG a || b` or `SQL a > 5`. Empty for producers. */ readonly filter: string;
    /** The number of in-flight messages: received, unacknowledged and still invisible. */ readonly held: number;
    /** Milliseconds since the oldest in-flight message was delivered. */ readonly heldMs: number;
  }
  interface CloseLaneRequest { readonly name: string; }
  interface ClusterMigration {
    /** Counts the changes, from 1. A change must have the next number. */ readonly revision: number;
    /** The NameServers of the old cluster as host:port, at most 16. Every replica registers there. */ readonly nameservers: readonly string[];
    /** Every broker group that the old cluster has had since the join. */ readonly oldBrokers: readonly string[];
    /** The old broker groups that may stop. */ readonly drainedBrokers: readonly string[];
    /** What is not waited for, and the accepted risks, each as KIND:NAME. */ readonly except: readonly string[];
    /** RaftMQ also serves the topics that are created from now on. */ readonly isFinishing: boolean;
  }
  interface CopyArchiveRequest {
    /** A file that the state of CopyState lists. */ readonly name: string;
    /** Reads the index part instead of the data part. */ readonly isIndex: boolean;
    readonly offsetBytes: number;
  }
  interface CopyArchiveResponse {
    readonly result: AdminResult | null;
    /** The file was replaced or deleted. */ readonly gone: boolean;
    /** Some MiB; empty at the end of the part. */ readonly chunk: Buffer;
  }
  /** The progress of a copy: how far one source has been copied into a topic. */
  interface CopyCursor {
    /** From 1, unique in the topic on its broker group. The origin of each copy names it. */ readonly id: number;
    /** The name of the copy, at most 255 bytes. */ readonly name: string;
    /** Identifies the source, at most 2,048 bytes. */ readonly key: string;
    /** Increases with every append. */ readonly version: number;
    /** The source offset at which copying continues. */ readonly nextOffset: number;
    /** The number of messages appended to queues. */ readonly count: number;
    /** Any text of at most 255 bytes that the tool keeps with the progress. */ readonly note: string;
  }
  interface CopyLogRequest {
    /** The entry before the first one to read. Its term must match the log. */ readonly afterIndex: number;
    readonly afterTerm: number;
    /** The last one that is wanted. */ readonly throughIndex: number;
  }
  interface CopyLogResponse {
    readonly result: AdminResult | null;
    /** The entry before is not, or no longer, in this log. */ readonly gone: boolean;
    /** Whole entries back to back (docs/internals/formats/entry.md), some MiB; at least one. */ readonly entries: Buffer;
  }
  interface CopyStateRequest {
    /** The state has this entry at least: the call waits until the replica has applied it. */ readonly throughIndex: number;
  }
  /** First the result, then one block of the state each (docs/internals/formats/state.md), a head first and an end last. */
  interface CopyStateResponse { readonly result: AdminResult | null; readonly block: Buffer; }
  interface CorrectClockRequest {
    /** The caller's clock, in Unix milliseconds. The leader's must be within a minute of it. */ readonly nowMs: WallMs;
    /** Only computes the step. */ readonly dryRun: boolean;
  }
  interface CorrectClockResponse {
    readonly result: AdminResult | null;
    /** By how much the times have moved; negative = back. 0 if they were right. */ readonly stepMs: number;
  }
  interface CountDeadLetterReasonsRequest { readonly group: string; }
  interface CountDeadLetterReasonsResponse {
    readonly result: AdminResult | null;
    readonly reasons: readonly DeadLetterReasonCount[];
    /** Dead letters that were not counted: a call reads the oldest 10,000 or 32 MiB, and returns up to 256 entries. */ readonly uncounted: number;
  }
  interface CountDeadLettersRequest { }
  interface CountDeadLettersResponse { readonly result: AdminResult | null; readonly groups: readonly DeadLetterCount[]; }
  interface DeadLetter {
    readonly queueOffset: number;
    readonly messageId: string;
    readonly originTopic: string;
    /** -1 = not known. */ readonly originQueueId: number;
    readonly originQueueOffset: number;
    readonly reason: string;
    readonly attempts: number;
    /** Unix milliseconds, 0 = not known. */ readonly firstDeliveryMs: WallMs;
    readonly lastDeliveryMs: WallMs;
    readonly storedMs: WallMs;
    readonly tag: string;
    readonly keys: readonly string[];
    readonly properties: Record<string, string>;
    readonly bodySizeBytes: number;
    /** It was sent again. */ readonly resent: boolean;
    readonly discarded: boolean;
  }
  interface DeadLetterCount {
    readonly group: string;
    /** The retained dead letters, and those among them that were not resent or discarded. */ readonly total: number;
    readonly waiting: number;
    /** Unix milliseconds; 0 = none. */ readonly oldestWaitingMs: WallMs;
    readonly newestMs: WallMs;
    /** The retained dead letters that were discarded. */ readonly discarded: number;
  }
  interface DeadLetterReasonCount {
    /** Why the messages were dead-lettered. */ readonly reason: string;
    /** The topic from which they were consumed. */ readonly originTopic: string;
    /** The number of dead letters. */ readonly count: number;
    /** When the oldest was stored, in Unix milliseconds. */ readonly oldestMs: WallMs;
    /** When the newest was stored, in Unix milliseconds. */ readonly newestMs: WallMs;
  }
  interface DeadLetterRef {
    /** In the dead-letter queue. */ readonly queueOffset: number;
    /** A dead letter with another ID at this offset is not discarded. */ readonly messageId: string;
  }
  /** All conditions must hold. An empty or zero field is no condition. */
  interface DeadLetterSelection {
    readonly reason: string;
    readonly originTopic: string;
    /** When the message was dead-lettered: Unix milliseconds, both inclusive. */ readonly fromMs: WallMs;
    readonly throughMs: WallMs;
    /** Only dead letters that were not resent or discarded. */ readonly waitingOnly: boolean;
  }
  interface DebugInfo {
    /** JSON: versions and resources of the process. */ readonly process: string;
    /** JSON: the effective settings by name. */ readonly settings: string;
    /** The Prometheus text format, at most 2 MiB. */ readonly metrics: string;
    /** One JSON object per line, oldest first, at most 1 MiB. */ readonly log: string;
    /** namesrvAddr of this replica. */ readonly nameservers: readonly string[];
  }
  interface DecideTransactionRequest {
    readonly topic: string;
    /** As in Transaction. */ readonly transactionId: string;
    readonly commit: boolean;
  }
  interface DecommissionRequest {
    /** Of the other broker groups. */ readonly readers: readonly TopicReader[];
    /** Kinds of remainders that may be lost. */ readonly abandon: readonly string[];
    /** Changes nothing, and responds with the remainders of those kinds. */ readonly dryRun: boolean;
  }
  interface DelayedMessage {
    /** The delivery time and the id name the timer. */ readonly dueMs: WallMs;
    readonly id: number;
    readonly topic: string;
    readonly messageId: string;
    readonly tag: string;
    readonly keys: readonly string[];
    readonly bornMs: WallMs;
    /** As stored. */ readonly bodySizeBytes: number;
  }
  /** Refused while members are connected. */
  interface DeleteGroupRequest {
    readonly name: string;
    /** Checks the preconditions without deleting. */ readonly dryRun: boolean;
  }
  interface DeleteOffsetsRequest {
    readonly group: string;
    readonly topic: string;
    /** Returns the result without changing anything. */ readonly dryRun: boolean;
  }
  interface DeleteOffsetsResponse {
    readonly result: AdminResult | null;
    /** The deleted offsets; empty if the group had none in the topic. */ readonly queues: readonly GroupProgress[];
  }
  interface DeleteQuotaRequest { readonly kind: string; readonly name: string; }
  interface DeleteTopicRequest { readonly name: string; }
  interface DeleteUserRequest {
    readonly name: string;
    /** Permits deleting the last enabled Super user. */ readonly force: boolean;
  }
  /** The messages of a topic that retention deleted before the group acknowledged them. */
  interface DeletedUnread {
    readonly topic: string;
    readonly count: number;
    /** When the last of them were counted, in Unix milliseconds. */ readonly lastAtMs: WallMs;
  }
  /** Deliveries to a consumer group, including retries. */
  interface DeliveryOutcomes {
    readonly delivered: number;
    /** Acknowledged, or committed and not sent back. */ readonly succeeded: number;
    /** Rejected, sent back, or not acknowledged in time. */ readonly failed: number;
  }
  interface DescribeQueuesRequest {
    /** Empty = all topics. */ readonly topic: string;
    /** Includes the consumer groups and their offsets. */ readonly withOffsets: boolean;
    /** For the target of a copy: a SYNC_MASTER fails unless its slave has everything in the response. */ readonly confirmed: boolean;
    /** Also lists the consumers that ask for messages. Needs a topic. */ readonly withPullers: boolean;
  }
  interface DescribeQueuesResponse {
    readonly result: AdminResult | null;
    readonly topics: readonly TopicQueues[];
    /** All broker groups of the cluster, including this one. */ readonly brokerGroups: readonly BrokerGroupStateEntry[];
    readonly groups: readonly GroupCreation[];
  }
  interface DiscardDeadLettersRequest {
    readonly group: string;
    /** At most 64. */ readonly letters: readonly DeadLetterRef[];
  }
  interface DiscardDeadLettersResponse { readonly result: AdminResult | null; readonly outcomes: readonly DiscardOutcome[]; }
  interface DiscardOutcome {
    readonly queueOffset: number;
    /** As in AdminResult. */ readonly code: number;
    readonly message: string;
    /** False after a failure, and if an earlier call had discarded the dead letter. */ readonly discarded: boolean;
  }
  interface DrainBrokerGroupRequest {
    /** False ends a drain. */ readonly drained: boolean;
    readonly dryRun: boolean;
  }
  /** The topics for which a drain does not move the sends to other broker groups. */
  interface DrainBrokerGroupResponse {
    readonly result: AdminResult | null;
    /** FIFO and LITE topics. They stay writable here, to keep the order of their messages. */ readonly orderedTopics: readonly string[];
    /** No other broker group accepts their messages, so sends to them fail. */ readonly unwritableTopics: readonly string[];
  }
  interface FinalizeUpgradeRequest {
    /** The new format version. One that the broker group already has changes nothing. */ readonly formatVersion: number;
    /** Only checks the replicas. */ readonly dryRun: boolean;
  }
  interface Finding {
    /** A stable identifier; docs/operate/on-call.md lists them. */ readonly code: string;
    /** Whether client requests fail because of the problem. */ readonly failing: boolean;
    readonly what: string;
    readonly remedy: string;
    /** The values that the two sentences mention, for translations. */ readonly parameters: Record<string, string>;
  }
  interface ForgetBrokerGroupRequest { readonly name: string; }
  /** A stored message. Times are Unix milliseconds. */
  interface FoundMessage {
    /** VISIBLE: in its queue. HIDDEN: not referenced by its queue. TIMER: waiting for its delivery time. HALF: waiting for its transaction. TIMER_OVER, HALF_OVER: no longer waiting. */ readonly state: string;
    readonly topic: string;
    readonly queueId: number;
    readonly queueOffset: number;
    /** Byte in the commit log of the group. */ readonly position: number;
    /** The ID that the producer generated. */ readonly messageId: string;
    /** RocketMQ's: store host and position in hexadecimal. */ readonly offsetMessageId: string;
    readonly tag: string;
    readonly keys: readonly string[];
    /** The message group of a FIFO message. */ readonly messageGroup: string;
    readonly userProperties: readonly MessageProperty[];
    readonly bornTimestamp: WallMs;
    readonly bornHost: string;
    readonly storeTimestamp: WallMs;
    readonly storeHost: string;
    /** Delivery time of a timer, else 0. */ readonly dueTimestamp: WallMs;
    /** Of the whole body: decompressed if `body` is, otherwise as stored. */ readonly bodySize: number;
    /** The decompressed body, truncated to body_size_max. Compressed bodies are omitted after a response has decompressed 32 MiB. */ readonly body: Buffer;
    /** Whether `body` is still compressed. */ readonly gzip: boolean;
    /** The Raft log entry that contains the message; 0 if the message is archived. */ readonly entryIndex: number;
    readonly entryTerm: number;
  }
  interface GetDebugInfoRequest {
    /** An address from namesrvAddr of this replica. Empty = this replica. */ readonly nameserver: string;
  }
  interface GetHealthRequest { }
  interface GetHealthResponse {
    readonly findings: readonly Finding[];
    /** The last 256, oldest first. */ readonly leaderChanges: readonly LeaderChange[];
    /** The broker group's current time as users see it, in Unix milliseconds. */ readonly nowMs: WallMs;
    readonly facts: NodeFacts | null;
    /** Recent problems that are over, such as damage that was repaired. */ readonly notices: readonly Finding[];
    /** Its own report. Without a leader, also those of the members that it reaches. */ readonly reports: readonly MemberReport[];
    /** Without a leader: the replicas of its broker group that a NameServer lists. */ readonly registeredIds: readonly number[];
  }
  /** Names a topic or a consumer group; with neither, the totals are returned. */
  interface GetHistoryRequest { readonly topic: string; readonly group: string; }
  interface GetHistoryResponse {
    /** Oldest first; at most 120. An unknown sample is left out. */ readonly samples: readonly HistorySample[];
  }
  interface GetMessageRequest {
    /** The client's message id, or RocketMQ's offset message id. */ readonly messageId: string;
    /** Only there; empty = anywhere. */ readonly topic: string;
    /** Truncates each body to this many bytes. */ readonly bodySizeMax: number;
  }
  interface GetMigrationRequest { }
  interface GetMigrationResponse {
    readonly result: AdminResult | null;
    /** Absent unless the cluster has joined an Apache RocketMQ cluster. */ readonly cluster: ClusterMigration | null;
    /** A topic whose pause has run out has the phase that applies since then. */ readonly topics: readonly TopicMigration[];
    /** Absent before the first command. */ readonly lease: MigrationLease | null;
    /** Whether the holder of the lease keeps renewing it. */ readonly isLeased: boolean;
  }
  interface GetPasswordKeysRequest { }
  interface GetPasswordKeysResponse {
    /** One per cluster secret, in the order of the file. An ID reveals nothing about its secret. */ readonly keyIds: readonly string[];
    readonly users: number;
    /** Passwords that no secret decrypts. */ readonly unreadable: number;
    /** Passwords that only the second secret decrypts. */ readonly needSecondSecret: number;
  }
  interface GetScrubStatusRequest { }
  interface GetStatsRequest {
    /** Accepts a lag that was computed this long ago; at most 35,000. */ readonly maxAgeMs: number;
  }
  interface GetStatsResponse {
    readonly result: AdminResult | null;
    /** Messages and body bytes per second, over the last 10 s. */ readonly inRate: number;
    readonly inBytesRate: number;
    readonly outRate: number;
    readonly outBytesRate: number;
    /** Over all consumer groups. */ readonly lag: number;
    readonly deadLetters: number;
    /** In the whole cluster, without system, retry and dead-letter topics. */ readonly topics: number;
    readonly groups: number;
  }
  interface GetTransactionRequest {
    /** The message id. */ readonly transactionId: string;
  }
  interface Group {
    readonly name: string;
    /** Ordered consumption: one batch of a queue at a time. */ readonly fifo: boolean;
    /** Deliveries before a message goes to the dead-letter queue, the first one counted. */ readonly maxAttempts: number;
    /** The backoff between deliveries. Default: RocketMQ's list of delays. */ readonly retryPolicy: GroupRetryPolicy | null;
    /** Where the group begins in a topic that it reads for the first time: first, last or timestamp; empty = first. */ readonly consumeFrom: string;
    /** With timestamp: Unix milliseconds. */ readonly consumeFromTimestampMs: WallMs;
    /** Delivery is paused. */ readonly paused: boolean;
    /** The members share all lite topics of a topic of type LITE, without subscribing to them. */ readonly liteWildcard: boolean;
    /** Brokers only report it. Default: true. */ readonly consumeFromMinEnable?: boolean;
    /** Whether remoting push consumers may broadcast. Default: true. */ readonly consumeBroadcastEnable?: boolean;
    /** The number of queues of the retry topic. Default: 1. */ readonly retryQueueNums?: number;
    /** For follower reads: 0 is the leader, 1 is any follower, and others are preferred node IDs. Default: 1. */ readonly whichBrokerWhenConsumeSlowly?: number;
    /** The only topic whose lite topics the group may subscribe to. A change needs the permission to read it. */ readonly liteBindTopic?: string;
    /** The newest subscriber of a lite topic evicts the group's previous one. */ readonly liteExclusive?: boolean;
    /** The percentage of receives from a PRIORITY topic that start at the highest priority. Default: 100. */ readonly priorityFactor?: number;
  }
  interface GroupConsumeStatus {
    readonly group: string;
    /** CONSUMED, IN_FLIGHT, NOT_CONSUMED. */ readonly status: string;
  }
  interface GroupCreation { readonly name: string; readonly createdIndex: number; }
  interface GroupLag { readonly group: string; readonly lag: number; }
  interface GroupProgress {
    readonly topic: string;
    readonly queueId: number;
    /** Everything below is acknowledged. */ readonly committedOffset: number;
    readonly maxOffset: number;
    /** Delivered and not yet acknowledged. */ readonly inFlight: number;
    /** Unacknowledged messages that match the group's filter. */ readonly lag: number;
    /** The lag comes from samples. */ readonly lagEstimated: boolean;
    /** The newest messages, 1,000 at most, when none of them has a tag that the group asks for; else 0. */ readonly refused: number;
  }
  /** Either waits_ms, or the other three. */
  interface GroupRetryPolicy {
    /** Wait before delivery n + 2 by n from 0; the last one holds for all later ones. */ readonly waitsMs: readonly number[];
    readonly initialMs: number;
    readonly maxMs: number;
    /** Each wait is the one before times this, from 1 to 100. */ readonly multiplier: number;
  }
  interface GroupStats {
    readonly group: Group | null;
    readonly progress: readonly GroupProgress[];
    /** Topics to which members of the group subscribe in different ways, as far as the leader knows; with a single group only. */ readonly conflicts: readonly SubscriptionConflict[];
  }
  interface GroupSummary {
    readonly group: Group | null;
    /** The members of both protocols that are connected to any replica. */ readonly clientIds: readonly string[];
    /** Dead letters that were not resent or discarded. */ readonly deadLetters: number;
    /** A topic to which the members subscribe differently; empty = none. */ readonly conflictTopic: string;
    readonly topics: readonly SubscriptionSummary[];
    readonly deletedUnread: readonly DeletedUnread[];
    /** The part of dead_letters that was stored in the last 10 minutes. */ readonly recentDeadLetters: number;
    /** An estimate of the messages that this leader delivered in that time, without redeliveries. It is 0 if recent_dead_letters is 0. */ readonly recentMessages: number;
    /** A client ID that several running remoting members use; empty = none. */ readonly sharedClientId: string;
    /** Messages that remoting consumers sent back, and whose retry is not due yet. They are not lag. */ readonly delayedRetries: number;
    /** At this leader, in the last 50 to 60 seconds and minutes. Absent if it has served no member. */ readonly lastMinute: DeliveryOutcomes | null;
    readonly lastHour: DeliveryOutcomes | null;
    /** The invalid filter of a remoting member that is trying to consume. Absent if there is none. */ readonly refusedFilter: RefusedFilter | null;
    /** Remoting members have locked its queues, and so consume in order whatever group.fifo is. */ readonly orderly: boolean;
    /** The lane that this group is, or else its lane that is not closed. Absent if there is none. */ readonly lane: Lane | null;
    /** A consume rate of a quota has made a member wait in the last 30 seconds. */ readonly rateLimited: boolean;
  }
  interface HistorySample {
    /** In Unix milliseconds; a multiple of 30,000. */ readonly timeMs: WallMs;
    /** Messages per second, over the 30 s before. */ readonly inRate: number;
    readonly outRate: number;
    /** For a topic: of the group that lags most, or -1 unless the caller may list all groups. */ readonly lag: number;
  }
  interface InspectGroupRequest {
    readonly group: string;
    /** The limit on open_messages; at most 1,000. */ readonly countMax: number;
    /** How long a queue may stall before its first message is a blocker; 0 = by what the group has asked for or usually takes. */ readonly stalledAfterMs: number;
  }
  interface InspectGroupResponse {
    readonly result: AdminResult | null;
    readonly summary: GroupSummary | null;
    readonly queues: readonly QueueDetail[];
    readonly conflicts: readonly SubscriptionConflict[];
    /** The first of each queue, then the second, and so on. */ readonly openMessages: readonly OpenMessage[];
    /** Tags of the newest messages in topics where none matches the group's filter. */ readonly unmatchedTags: readonly TopicTags[];
  }
  interface JoinClusterRequest { }
  interface KnownBrokerGroup { readonly name: string; readonly replicas: readonly ReplicaAddress[]; }
  interface KnownClient {
    readonly clientId: string;
    /** A number of apache.rocketmq.v2.ClientType. */ readonly clientType: number;
    readonly group: string;
    /** Language and version, and where it connects from; both empty when it has no stream to this replica. */ readonly sdk: string;
    readonly address: string;
    readonly topics: readonly ClientTopic[];
    /** "grpc" or "remoting"; empty if unknown. A remoting client has one entry per consumer or producer group. */ readonly protocol: string;
    /** The user that the client authenticated as; empty if there is none, or it is unknown. */ readonly user: string;
  }
  /** The leader's archive files whose messages a replica cannot read yet. */
  interface LackedArchive {
    readonly files: number;
    /** Without the data that stays in S3. */ readonly sizeBytes: number;
  }
  interface Lane {
    readonly name: string;
    readonly group: string;
    readonly where: string;
    readonly percent: number;
    /** "opening" until the rule applies at this broker group, then "open", "closing" or "closed". */ readonly state: string;
    /** While closing: the messages that are still to be examined. */ readonly remaining: number;
    /** Why opening or closing waits, or why messages of an open lane do; otherwise empty. */ readonly problem: string;
    /** How the subscriptions of the running canary differ from those of the group. At most 20. */ readonly differences: readonly string[];
    /** Its group is paused, which pauses the lane too. */ readonly paused: boolean;
  }
  interface LeaderChange {
    readonly term: number;
    readonly leaderId: number;
    /** The leader that this replica knew before; -1 = none. */ readonly previousTerm: number;
    readonly previousId: number;
    /** start, handed-over, connection-lost, silent, no-majority, stalled, outvoted. */ readonly cause: string;
    readonly electedAtMs: WallMs;
    /** For how long this replica had no leader. */ readonly leaderlessMs: number;
  }
  interface ListAclsRequest {
    /** Only the entries of this user, who must exist. */ readonly user: string;
    /** Only resources that contain this text. */ readonly resourceFilter: string;
    /** The next_cursor of the previous page. */ readonly cursor: string;
  }
  interface ListAclsResponse {
    readonly result: AdminResult | null;
    readonly acls: readonly UserAcl[];
    /** Empty on the last page. */ readonly nextCursor: string;
  }
  interface ListAuditEventsRequest {
    /** change or refusal. Each filter is ignored if it is empty or 0. */ readonly kind: string;
    readonly user: string;
    /** The name of an RPC or of a remoting request, in any case. */ readonly action: string;
    /** A part of the resource. */ readonly resource: string;
    readonly result: string;
    readonly fromMs: WallMs;
    readonly throughMs: WallMs;
    /** Continues a listing: only events up to this sequence number. */ readonly throughSequence: number;
    /** 1 to 2,000. */ readonly countMax: number;
  }
  interface ListAuditEventsResponse {
    /** Newest first. */ readonly events: readonly AuditEvent[];
  }
  interface ListBrokerGroupsRequest {
    /** As in RaftStatusRequest. */ readonly calledAddress: string;
  }
  interface ListBrokerGroupsResponse { readonly cluster: string; readonly brokerGroups: readonly KnownBrokerGroup[]; }
  interface ListClientsRequest {
    /** Each of these three: only those that have it; empty = all. */ readonly group: string;
    readonly topic: string;
    readonly clientId: string;
    /** 1 to 20,000. */ readonly countMax: number;
  }
  interface ListClientsResponse {
    readonly clients: readonly KnownClient[];
    /** There are more than count_max. */ readonly more: boolean;
  }
  interface ListDeadLettersRequest {
    readonly group: string;
    /** In the dead-letter queue. */ readonly fromOffset: number;
    /** At most 256. */ readonly countMax: number;
    /** With a selection, a page can be empty although more dead letters follow. */ readonly selection: DeadLetterSelection | null;
  }
  interface ListDeadLettersResponse {
    readonly result: AdminResult | null;
    readonly letters: readonly DeadLetter[];
    /** Where the next page begins. */ readonly nextOffset: number;
    readonly endOffset: number;
    /** Always true. Tools check it to confirm that the selection was applied. */ readonly selected: boolean;
  }
  interface ListDelayedMessagesRequest {
    /** Empty = all topics that the caller may read, except retry topics. */ readonly topic: string;
    /** Only messages with this ID or key. */ readonly text: string;
    /** Where to begin: a delivery time with id 0, or the next of the previous response. */ readonly from: TimerName | null;
    /** The latest delivery time, in Unix milliseconds; 0 = no limit. */ readonly throughMs: WallMs;
    /** 1 to 256; 0 = 256. */ readonly countMax: number;
  }
  interface ListDelayedMessagesResponse {
    readonly result: AdminResult | null;
    readonly messages: readonly DelayedMessage[];
    /** Left out after the last page. A page can be empty: a call examines about 10,000 timers. */ readonly next: TimerName | null;
  }
  interface ListGroupsRequest { readonly name: string; }
  interface ListGroupsResponse { readonly result: AdminResult | null; readonly groups: readonly GroupStats[]; }
  interface ListLanesRequest { }
  interface ListLanesResponse {
    readonly result: AdminResult | null;
    /** Those whose consumer group the caller may get. */ readonly lanes: readonly Lane[];
  }
  interface ListLiteTopicsRequest {
    readonly topic: string;
    /** Only names that start with it. */ readonly prefix: string;
    /** Only names that sort after it. */ readonly after: string;
    /** 1 to 1,000; 0 = 1,000. */ readonly countMax: number;
  }
  interface ListLiteTopicsResponse {
    readonly result: AdminResult | null;
    readonly liteTopics: readonly LiteTopic[];
    /** The lite topics with the prefix. */ readonly total: number;
    readonly more: boolean;
  }
  interface ListMessagesRequest {
    readonly topic: string;
    /** -1 = all queues. */ readonly queueId: number;
    /** Where to begin in every queue: OFFSET, TIME, OFFSETS, END, or NEWEST for the last count_max messages. */ readonly start: string;
    /** The offset, or the time. */ readonly startValue: number;
    readonly countMax: number;
    readonly bodySizeMax: number;
    /** With OFFSETS: the next_offsets of the previous response. */ readonly offsets: readonly number[];
    /** A tag expression such as "a || b", and a SQL92 expression. A message must match both. */ readonly tag: string;
    readonly sql: string;
    /** Store time, both inclusive; 0 = no limit. */ readonly fromTimestamp: WallMs;
    readonly throughTimestamp: WallMs;
    /** Reads the messages before the start, newest first. */ readonly newestFirst: boolean;
    /** The messages to examine: 1 to 100,000; 0 = 10,000. A call also stops at maxTraceScanBytes. */ readonly scanMax: number;
    /** A SQL92 expression over the fields of a JSON body, such as "customer.id = 7". With it, a call also stops after one second, or after 1,000 skipped bodies. */ readonly body: string;
  }
  interface ListQueueHeadsRequest { readonly group: string; }
  interface ListQueueHeadsResponse {
    readonly result: AdminResult | null;
    /** Of the ordered queues whose messages the caller may read. At most 256, the slowest first. */ readonly heads: readonly QueueHead[];
  }
  interface ListQuotasRequest { }
  interface ListQuotasResponse {
    readonly quotas: readonly Quota[];
    readonly usage: readonly QuotaUsage[];
    /** False if accessControl is off, where all clients are anonymous. */ readonly identifiesUsers: boolean;
  }
  interface ListRefusalsRequest {
    /** Omits clients whose last refusal is older. */ readonly sinceMs: WallMs;
  }
  interface ListRefusalsResponse {
    readonly refusals: readonly RefusedClient[];
    /** The setting accessControl of this replica. */ readonly mode: string;
    /** When this replica began to record refusals. */ readonly startedAtMs: WallMs;
    /** The list was full, and rows were displaced. */ readonly incomplete: boolean;
  }
  interface ListSettingsRequest { }
  interface ListSettingsResponse { readonly settings: readonly Setting[]; }
  interface ListTimersRequest {
    /** Empty = all topics. */ readonly topic: string;
    /** The next of the previous response; left out in the first request. */ readonly from: TimerName | null;
  }
  interface ListTimersResponse {
    readonly result: AdminResult | null;
    readonly timers: readonly PendingTimer[];
    /** Left out after the last page. */ readonly next: TimerName | null;
    /** The id of the newest timer when the call began. Ids ascend in log order. */ readonly lastId: number;
  }
  interface ListTopicsRequest { readonly name: string; }
  interface ListTopicsResponse { readonly result: AdminResult | null; readonly topics: readonly TopicStats[]; }
  interface ListTransactionsRequest {
    /** '' = all. */ readonly topic: string;
    /** "pending", "parked", or '' for both. */ readonly state: string;
    /** 1 .. 10000; 0 = 100. */ readonly countMax: number;
  }
  interface ListUsersRequest {
    /** Only the user with this name, who must exist. */ readonly name: string;
    /** Only names that contain this text. */ readonly filter: string;
    /** The next_cursor of the previous page. */ readonly cursor: string;
  }
  interface ListUsersResponse {
    readonly result: AdminResult | null;
    readonly users: readonly User[];
    /** Empty on the last page. */ readonly nextCursor: string;
  }
  interface LiteTopic {
    readonly name: string;
    /** The queue of the parent topic that has its messages. */ readonly queueId: number;
    /** Stored since the lite topic was created. */ readonly messages: number;
    /** The store time of the newest message, or the creation time, in Unix milliseconds. */ readonly lastActiveMs: WallMs;
    readonly subscribers: number;
  }
  /** An archive file of which no replica has an intact copy. */
  interface LostArchiveFile {
    /** The file name, without `.data` or `.index`. */ readonly name: string;
    /** The store time of its first log entry, in Unix milliseconds. */ readonly fromMs: WallMs;
    /** The store time of its last log entry, in Unix milliseconds. */ readonly throughMs: WallMs;
    /** Whether its index or its block headers name all lost offsets. */ readonly hasIndex: boolean;
  }
  interface LostOffsets {
    readonly topic: string;
    readonly queueId: number;
    readonly fromOffset: number;
    /** Exclusive. */ readonly endOffset: number;
  }
  interface MeasureProcessRequest {
    /** 1 to 10,000. */ readonly durationMs: number;
  }
  interface MeasureProcessResponse {
    readonly brokerGroup: string;
    readonly nodeId: number;
    readonly leads: boolean;
    /** CPU time, of all threads. */ readonly cpuMs: number;
    /** The longest time that the event loop was blocked, with a resolution of about 1 ms. */ readonly longestPauseMs: number;
  }
  /** What a running replica or witness knows about itself. In a field that is a node ID, -1 means none. */
  interface MemberReport {
    /** The node ID of this member. */ readonly nodeId: number;
    /** Whether it is the witness, which has a mark instead of a log. */ readonly isWitness: boolean;
    /** The current address of a replica, as raftHost:raftPort@grpcHost:grpcPort. */ readonly address: string;
    /** Its Raft term. */ readonly term: number;
    /** The leader that it has heard within an election timeout. */ readonly leaderId: number;
    /** The members to which it has a Raft connection. */ readonly connectedIds: readonly number[];
    /** Why its vote does not count fully: none; log-unverified after a power loss; or lost-disk if its data directory is new or a copy. */ readonly recovery: string;
    /** The index of the first entry of its log. */ readonly firstIndex: number;
    /** The index of the last entry; 0 if it has never had one. */ readonly lastIndex: number;
    /** The term of that entry. */ readonly lastTerm: number;
    /** One leader lease before that entry was stored, in Unix milliseconds. */ readonly lastStoredAtMs: WallMs;
    /** Whether damage in its log keeps it from taking part in elections. */ readonly isDamaged: boolean;
    /** The last entry that its state reflects; -1 if it needs a snapshot. */ readonly stateIndex: number;
    /** The number of archive files that it lacks, or has only in damaged form. */ readonly missingArchiveFiles: number;
    /** Whether it acknowledges messages before it replicates them (brokerRole ASYNC). */ readonly acknowledgesEarly: boolean;
    /** Whether it is the master of a pair, and is not allowed to lead. */ readonly isHeld: boolean;
    /** The replicas that vote, according to its log. */ readonly voters: readonly number[];
    /** The replicas that are being added. */ readonly learners: readonly number[];
    /** The slave, if the broker group is a master-slave pair. */ readonly slaveId: number;
    /** The witness. */ readonly witnessId: number;
    /** Whether the witness votes. */ readonly isWitnessVoter: boolean;
    /** The former members. */ readonly removedIds: readonly number[];
    /** From a witness: the term of its mark. */ readonly markTerm: number;
    /** From a witness: the entry of that term that every leader must have. */ readonly markIndex: number;
    /** From a witness or a leader: the only replica that has the newest messages. */ readonly soleId: number;
    /** Those of connected_ids that have not missed its last requests for a report. */ readonly reachedIds: readonly number[];
    /** Whether it is receiving a snapshot. */ readonly isInstalling: boolean;
    /** Whether a write or sync has not returned for 5 s. */ readonly isDiskHanging: boolean;
    /** Whether it would refuse sends as the leader, because its disk is full. */ readonly isDiskFull: boolean;
    /** 2 if its settings make sends fail while only one replica stores them; otherwise 1. */ readonly copiesMin: number;
    /** Whether it was told to stop, and does not wait for the other members. */ readonly isStopping: boolean;
  }
  interface MessageProperty { readonly name: string; readonly value: string; }
  interface MessagesResponse {
    readonly result: AdminResult | null;
    readonly messages: readonly FoundMessage[];
    /** Where a query by key continues; 0 if there are no more messages. */ readonly nextPosition: number;
    /** Bytes of log that were not searched, because their index is being rebuilt or their archive file is unavailable. */ readonly missingBytes: number;
    /** For ListMessages: the next offset of each queue. */ readonly nextOffsets: readonly number[];
    /** For ListMessages. */ readonly progress: ScanProgress | null;
  }
  /** The right of one command to change the migration. */
  interface MigrationLease {
    /** Counts the changes, from 1. A change must have the next number. */ readonly revision: number;
    /** The revision with which the holder acquired it, or last asked the brokers to register again. */ readonly firstRevision: number;
    /** Describes the command; empty after it has released the lease. */ readonly holder: string;
    /** Set by the broker, in Unix milliseconds. */ readonly changedAtMs: WallMs;
  }
  interface MoveProgress {
    readonly result: AdminResult | null;
    /** active, decommissioning or left. */ readonly brokerGroupState: string;
    readonly topicsMoving: number;
    /** Broker groups that have yet to confirm a move. */ readonly awaited: readonly string[];
    /** The largest, 100 at most. */ readonly remains: readonly Remainder[];
  }
  interface NodeFacts {
    /** The version of RaftMQ. */ readonly version: string;
    /** The version of Node.js. */ readonly nodeVersion: string;
    /** Milliseconds since the process started. */ readonly uptimeMs: number;
    /** The bytes in use on the file system that has the data directory. */ readonly diskUsedBytes: number;
    /** The size of that file system in bytes. */ readonly diskTotalBytes: number;
    /** The size of the retained commit log in bytes. */ readonly logBytes: number;
    /** The resident memory in bytes. */ readonly memoryUsedBytes: number;
    /** The memory limit in bytes: `memoryLimitBytes`, or that of the container or machine. */ readonly memoryLimitBytes: number;
    /** The addresses in `namesrvAddr`. */ readonly nameservers: readonly string[];
    /** Those among them that did not accept the latest registration of the replica. */ readonly unregisteredNameservers: readonly string[];
    /** The size of the archive files on this disk in bytes. */ readonly archiveBytes: number;
    /** The IP addresses of clients that are connected without TLS; 10 at most. */ readonly plaintextHosts: readonly string[];
  }
  /** A message that was delivered and is not acknowledged. */
  interface OpenMessage {
    readonly topic: string;
    readonly queueId: number;
    readonly queueOffset: number;
    /** The client of the last delivery. */ readonly clientId: string;
    /** Deliveries so far; 0 for a pull consumer, which takes no leases. */ readonly attempt: number;
    /** The client no longer holds it. */ readonly retrying: boolean;
    /** How long ago it was first delivered, and how long ago last. */ readonly openMs: number;
    readonly heldMs: number;
    /** When it becomes visible again, in Unix milliseconds; 0 for a pull consumer. */ readonly visibleAtMs: WallMs;
    /** Later messages in its queue. */ readonly behind: number;
    /** Only from InspectGroup. */ readonly messageId: string;
    readonly keys: readonly string[];
  }
  interface PendingTimer {
    /** Group time, in Unix milliseconds. */ readonly dueMs: number;
    readonly id: number;
    readonly topic: string;
    /** The origin field of the record. */ readonly origin: Buffer;
    /** A clock correction does not rename a timer, so its delivery time is due_ms plus this. */ readonly clockOffsetMs: number;
  }
  interface PrepareMoveRequest { readonly brokerGroup: string; }
  interface PrepareMoveResponse {
    readonly result: AdminResult | null;
    readonly readers: readonly TopicReader[];
    /** Of the broker group that moves, as far as it is known here. */ readonly brokerGroupState: string;
  }
  interface PrintStackRequest { readonly group: string; readonly clientId: string; readonly timeoutMs: number; }
  interface PrintStackResponse {
    readonly result: AdminResult | null;
    /** The member that responded. */ readonly clientId: string;
    /** Its thread stacks, or a description of its running listeners, as text. */ readonly stack: string;
    /** The connected members; a subset if there are many. */ readonly clientIds: readonly string[];
  }
  interface PromoteSlaveRequest {
    readonly brokerGroup: string;
    /** Only checks, and reports what could be lost. */ readonly dryRun: boolean;
    /** Promotes a slave that lacks confirmed messages. */ readonly allowMessageLoss: boolean;
  }
  interface PromoteSlaveResponse {
    readonly result: AdminResult | null;
    /** The node ID of the promoted slave. */ readonly nodeId: number;
    /** The node ID of the old master. */ readonly oldMasterId: number;
    /** Whether the master acknowledged a send only after the slave had stored it. */ readonly synchronous: boolean;
    /** The index of the last log entry that the slave received. */ readonly lastIndex: number;
    /** The store time of that entry, in Unix milliseconds. */ readonly lastStoredAtMs: WallMs;
    /** Whether a power loss may have cut off the end of the slave's log. */ readonly logUnverified: boolean;
    /** The number of archive files of which only the old master may have an intact copy. */ readonly missingArchiveFiles: number;
  }
  interface PurgeTopicRequest {
    readonly topic: string;
    /** Only what was stored before this time, Unix milliseconds; -1 = everything. */ readonly beforeMs: WallMs;
    /** Only counts. */ readonly dryRun: boolean;
  }
  interface PurgeTopicResponse { readonly result: AdminResult | null; readonly messages: number; }
  interface PutGroupRequest { readonly group: Group | null; readonly createOnly: boolean; }
  interface PutLaneRequest {
    /** The consumer group of the canary. */ readonly name: string;
    /** The consumer group whose messages it shares. */ readonly group: string;
    /** An SQL92 expression that selects the lane's messages. Set this or percent. */ readonly where: string;
    /** 1 to 100, by a hash of the first key, or else of the message ID. */ readonly percent: number;
    /** Only checks the request. */ readonly dryRun: boolean;
    /** Confirms that the group does not consume in order, if no running member shows that here. */ readonly unordered: boolean;
  }
  interface PutMigrationRequest {
    readonly cluster: ClusterMigration | null;
    /** At most 64. */ readonly topics: readonly TopicMigration[];
    /** Deletes all progress instead. */ readonly end: boolean;
    readonly lease: MigrationLease | null;
  }
  interface PutQuotaRequest {
    readonly kind: string;
    readonly name: string;
    /** The limits to set. The other limits of the quota do not change. */ readonly limits: readonly QuotaLimit[];
    /** The names of the limits to remove. A quota without limits is deleted. */ readonly remove: readonly string[];
  }
  interface PutSettingRequest {
    readonly name: string;
    /** The value as on the command line. Empty restores each broker's startup value. */ readonly value: string;
  }
  interface PutTopicRequest {
    readonly topic: Topic | null;
    /** Fail when the topic exists with other settings. */ readonly createOnly: boolean;
    /** Queues on this broker group only. */ readonly here: boolean;
    /** Created on first use. A topic that was created explicitly at another broker group wins. */ readonly onDemand: boolean;
    /** Sets the permission 0: the topic is neither readable nor writable. */ readonly noPermission: boolean;
  }
  interface PutTopicRetentionRequest {
    readonly topic: string;
    /** 0 = the broker's retentionMs; 9007199254740991 = unlimited. */ readonly retentionMs: number;
    /** On each broker group; 0 = no limit of its own. */ readonly retentionBytes: number;
  }
  /** In an update, an empty field keeps its value. */
  interface PutUserRequest {
    readonly name: string;
    /** In plain text: use TLS. */ readonly password: string;
    /** Normal (the default) or Super. */ readonly type: string;
    /** enable (the default) or disable. */ readonly status: string;
    /** Only for CreateUser. */ readonly acl: readonly AclEntry[];
    /** Permits disabling or demoting the last enabled Super user. */ readonly force: boolean;
    /** Only for CreateUser: responds as if the request were made, and changes nothing. */ readonly dryRun: boolean;
  }
  interface QueryMessagesRequest {
    readonly topic: string;
    readonly key: string;
    /** Store time, both inclusive; through 0 = no limit. */ readonly fromTimestamp: WallMs;
    readonly throughTimestamp: WallMs;
    /** The next_position of the previous response; 0 in the first request. */ readonly beforePosition: number;
    /** 0 = as many as the broker gives. */ readonly countMax: number;
    readonly bodySizeMax: number;
  }
  interface QueueCountChange {
    /** The smaller of the queue counts before and after the change. */ readonly kept: number;
    /** The end offset of each queue at the change. */ readonly ends: readonly number[];
  }
  interface QueueDetail {
    readonly progress: GroupProgress | null;
    /** As in SubscriptionSummary. */ readonly lagMs: number;
    /** The client that got the first unacknowledged message; empty = none. */ readonly clientId: string;
  }
  interface QueueHead {
    readonly topic: string;
    readonly queueId: number;
    readonly queueOffset: number;
    readonly messageId: string;
    /** How long it has been the first unconsumed message of its queue. */ readonly waitingMs: number;
    /** Later messages in its queue. */ readonly behind: number;
    /** The consumer may hold it in a batch, of which a later message is the one that fails. */ readonly mayBeInBatch: boolean;
  }
  interface QueueOffset { readonly queueId: number; readonly offset: number; }
  interface QueueStats {
    readonly queueId: number;
    readonly minOffset: number;
    /** Next offset to be written. */ readonly maxOffset: number;
  }
  interface Quota {
    /** user, namespace or topic. */ readonly kind: string;
    /** = the default, which applies separately to each user, namespace or topic. */ readonly name: string;
    readonly limits: readonly QuotaLimit[];
  }
  interface QuotaLimit {
    /** sendMessagesPerSecond, sendBytesPerSecond, consumeMessagesPerSecond, consumeBytesPerSecond, connections, topics or groups. */ readonly name: string;
    /** -1 = unlimited, also if the default quota has this limit. */ readonly max: number;
  }
  interface QuotaUsage {
    readonly kind: string;
    /** The user, namespace or topic; empty for anonymous clients. */ readonly name: string;
    readonly limit: string;
    readonly max: number;
    /** Rates are averages over ten seconds. Only the leader reports rates, topics and groups. */ readonly used: number;
    /** Requests that this replica has refused. */ readonly refused: number;
    /** The limit comes from the default quota. */ readonly isDefault: boolean;
  }
  interface RaftStatusRequest {
    /** Omits the digest, which is computed over the whole state. */ readonly withoutDigest: boolean;
    /** Also checks whether the broker group keeps its quorum if this replica stops. */ readonly checkStop: boolean;
    /** The host:port that the caller has connected to. If it is an internal address, so are those in the response. */ readonly calledAddress: string;
  }
  interface RaftStatusResponse {
    readonly cluster: string;
    readonly brokerGroup: string;
    readonly nodeId: number;
    /** follower, pre-candidate, candidate, leader. */ readonly role: string;
    readonly term: number;
    /** -1 = none known. */ readonly leaderId: number;
    readonly firstIndex: number;
    readonly lastIndex: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    /** Of the state as of applied_index: equal index means equal digest. Empty when it was not asked for. */ readonly digest: string;
    readonly voters: readonly number[];
    /** gRPC addresses of the replicas, by node id. Those that are no voters are being added. */ readonly replicas: readonly ReplicaAddress[];
    /** The recovery state: none, log-unverified or lost-disk. */ readonly recovery: string;
    /** The bytes received, at least 1, while a snapshot is being installed; otherwise 0. */ readonly installedBytes: number;
    /** running, waiting (until it may stop) or stopping. */ readonly stopState: string;
    /** With check_stop: why this replica must not stop now. Empty if it may. */ readonly stopObstacle: string;
    /** In a master-slave pair: sync or async. Otherwise empty. */ readonly pairMode: string;
    /** With pair_mode: the node id of the slave. */ readonly slaveId: number;
    /** The version of the build. */ readonly version: string;
    /** The format version of the broker group, as of applied_index. */ readonly formatVersion: number;
    /** The newest format version that the build supports. */ readonly formatVersionMax: number;
    /** damaged (some damage is not repaired), rebuilding (a store is incomplete after damage, or archive files are missing), or empty. */ readonly storageCondition: string;
    /** A write or sync has not returned for 5 s, so the replica acknowledges no entries. */ readonly isDiskHanging: boolean;
    /** The replicas with which it has a Raft connection. A silent one is dropped within 4 s. */ readonly connectedIds: readonly number[];
    /** From the leader: the replicas whose recovery has not ended as far as it knows. */ readonly recovering: readonly ReplicaRecovery[];
    /** The floating IP address, if this replica holds it. Otherwise empty. */ readonly heldAddress: string;
    /** Absent if the broker group has no witness. */ readonly witness: WitnessStatus | null;
    /** The number of archive files that it lacks, or has only in damaged form. */ readonly missingArchiveFiles: number;
  }
  interface ReadRecordsRequest {
    readonly topic: string;
    readonly queueId: number;
    /** Reading starts at the larger of this offset and the queue's minimum offset. */ readonly offset: number;
    /** 1 to 4,096; 0 = 4,096. Reading also stops after about 1 MiB. */ readonly countMax: number;
    /** Returns only the origin field of each record, 8 bytes each. */ readonly originsOnly: boolean;
  }
  interface ReadRecordsResponse {
    readonly result: AdminResult | null;
    readonly generation: string;
    readonly minOffset: number;
    readonly maxOffset: number;
    /** The offset of the first record. The others follow without gaps. */ readonly fromOffset: number;
    /** Back to back, in the layout of docs/internals/formats/message.md. */ readonly records: Buffer;
    /** The log position of the message before from_offset; -1 if it is not retained. */ readonly previousPosition: number;
  }
  interface ReadTimersResponse {
    readonly result: AdminResult | null;
    readonly timers: readonly TimerRecord[];
    /** How many of the names were read. Reading stops after about 1 MiB. */ readonly count: number;
  }
  interface ReaderOffsets {
    readonly group: string;
    /** Increases when the offsets are reset, or the group is recreated. */ readonly epoch: number;
    /** Of the queues that the group has read. */ readonly offsets: readonly QueueOffset[];
    /** Messages that are in flight or wait for redelivery. */ readonly unacknowledged: number;
    /** A lane that has a part of the messages from these offsets on; empty if there is none. */ readonly lane: string;
  }
  interface ReassignmentFence {
    /** Names the reassignment on all broker groups. A later one sorts after an earlier one. */ readonly move: string;
    readonly owners: readonly string[];
    /** From these offsets on, message groups are placed by the new owners. A missing entry means 0. */ readonly ends: readonly number[];
  }
  interface RecallDelayedMessageRequest {
    /** As in DelayedMessage. */ readonly topic: string;
    readonly dueMs: WallMs;
    readonly id: number;
  }
  interface RecordCopy {
    readonly record: Buffer;
    /** Ignored for timers, and on LITE topics, where the lite topic decides. */ readonly queueId: number;
    readonly sourceOffset: number;
    /** Stores the record as a timer with this delivery time, in Unix milliseconds; 0 = no timer. */ readonly dueMs: WallMs;
  }
  interface RecoverGroupRequest {
    readonly brokerGroup: string;
    /** The ID of the recovery that follows from the reports in GetHealthResponse. Any other is refused. */ readonly planId: string;
  }
  interface RefusedClient {
    /** Empty for an anonymous client. */ readonly user: string;
    readonly host: string;
    /** Of the latest request; empty if it is not known. */ readonly clientId: string;
    readonly reason: string;
    readonly resource: string;
    /** The missing action, or the limit of a quota. */ readonly action: string;
    /** Of the latest request. */ readonly method: string;
    /** False in audit mode. */ readonly enforced: boolean;
    readonly count: number;
    readonly firstMs: WallMs;
    readonly lastMs: WallMs;
    readonly remedy: string;
  }
  interface RefusedFilter { readonly topic: string; readonly reason: string; }
  interface Remainder {
    /** backlog, delayed, transactions, lite-topics, dead-letters, unread or old-routes. */ readonly kind: string;
    readonly topic: string;
    readonly group: string;
    readonly count: number;
  }
  interface ReplicaAddress { readonly nodeId: number; readonly grpcAddress: string; readonly raftAddress: string; }
  interface ReplicaRecovery { readonly nodeId: number; readonly recovery: string; }
  interface ResendDeadLettersRequest {
    readonly group: string;
    /** In the dead-letter queue; at most 64. */ readonly offsets: readonly number[];
    /** Send to the original topics, for all their consumer groups. Otherwise only `group` receives them. */ readonly toTopic: boolean;
  }
  interface ResendDeadLettersResponse { readonly result: AdminResult | null; readonly outcomes: readonly ResendOutcome[]; }
  interface ResendOutcome {
    readonly queueOffset: number;
    /** 20000 = it was sent, now or before. */ readonly code: number;
    readonly message: string;
    /** Sent by this call. */ readonly sent: boolean;
  }
  interface ResetOffsetRequest {
    readonly group: string;
    readonly topic: string;
    /** -1 = all queues of the topic. */ readonly queueId: number;
    readonly target: ResetOffsetRequest_Target;
    /** With TIMESTAMP Unix milliseconds, with OFFSET the offset. */ readonly value: number;
    /** Returns the result without changing anything. */ readonly dryRun: boolean;
  }
  type ResetOffsetRequest_Target = 0 | 1 | 2 | 3;
  interface ResetOffsetResponse {
    readonly result: AdminResult | null;
    readonly queues: readonly ResetQueue[];
    /** Connected remoting members that do not have their new position yet. They get it with their next pull. */ readonly unreachedClients: readonly string[];
  }
  interface ResetQueue {
    readonly queueId: number;
    /** Committed offsets. */ readonly before: number;
    readonly after: number;
  }
  interface ResumeTransactionsRequest {
    /** '' = of all topics. */ readonly topic: string;
    /** '' = all parked ones. */ readonly transactionId: string;
  }
  interface ResumeTransactionsResponse { readonly result: AdminResult | null; readonly count: number; }
  interface RetryNowRequest {
    readonly group: string;
    /** Empty in the first call. Messages that fail after that call keep their wait. */ readonly cursor: string;
    /** At most 256, which is also the default. */ readonly countMax: number;
  }
  interface RetryNowResponse {
    readonly result: AdminResult | null;
    /** The retries that this call has made due. It can be 0 although more follow. */ readonly count: number;
    /** For the next call; empty at the end. */ readonly cursor: string;
  }
  interface ScanProgress {
    /** The messages that this call examined, and those in the range that follow. */ readonly scanned: number;
    readonly remaining: number;
    readonly skipped: readonly SkippedBody[];
  }
  interface ScrubDamage {
    /** "commitlog", "install", "state", "queues", "index", "raft", "archive" or "s3". */ readonly target: string;
    /** The number of damaged places; at least 1. */ readonly count: number;
  }
  interface ScrubPass {
    /** Identifies the pass. It is group time, in Unix milliseconds, so a clock correction does not change it. */ readonly startedAtMs: number;
    /** Whether StartScrub started it. */ readonly requested: boolean;
    readonly verifiedBytes: number;
    /** An estimate, made at the start of the pass. */ readonly totalBytes: number;
    /** The damage that the pass found. */ readonly damage: readonly ScrubDamage[];
    /** Whether the pass skipped data that it could not read, as during an S3 outage. */ readonly incomplete: boolean;
  }
  interface ScrubStatus {
    readonly result: AdminResult | null;
    /** The pass in progress, if there is one. */ readonly current: ScrubPass | null;
    /** The pass that ended last, if there is one. */ readonly last: ScrubPass | null;
    /** The known damage that is not repaired, whichever read found it. */ readonly unrepaired: readonly ScrubDamage[];
  }
  interface SearchMessagesRequest {
    /** A message ID, an offset message ID or a key. */ readonly text: string;
    /** Only there; empty = anywhere. */ readonly topic: string;
    /** The next_topic of the previous response; empty in the first request. */ readonly fromTopic: string;
    /** Of each topic, the newest are returned. */ readonly countMax: number;
    readonly bodySizeMax: number;
  }
  interface SearchMessagesResponse {
    readonly result: AdminResult | null;
    readonly messages: readonly FoundMessage[];
    /** The search continues at this topic; empty after the last one. */ readonly nextTopic: string;
    /** A topic has more matches than were returned. */ readonly more: boolean;
    readonly missingBytes: number;
  }
  interface Setting {
    readonly name: string;
    readonly value: string;
    /** default; start: flag, environment or file; cluster: PutSetting; runtime: `mqadmin updateBrokerConfig`, until the replica restarts. */ readonly source: string;
    /** PutSetting takes it. */ readonly live: boolean;
    /** A tuning setting, which may change or be removed in any release. */ readonly advanced: boolean;
    /** What the setting does, in English. */ readonly description: string;
  }
  interface SkipMessageRequest {
    readonly group: string;
    readonly topic: string;
    readonly queueId: number;
    readonly queueOffset: number;
    readonly messageId: string;
  }
  interface SkipMessageResponse {
    readonly result: AdminResult | null;
    /** False if the group had already passed the offset, so that nothing has changed. */ readonly skipped: boolean;
    /** As in ResetOffsetResponse. */ readonly unreachedClients: readonly string[];
    /** The consumer first gets the earlier messages of the batch alone. Repeat the call. */ readonly waiting: boolean;
  }
  /** An examined message whose body the filter could not test. */
  interface SkippedBody {
    readonly queueId: number;
    readonly queueOffset: number;
    /** notJson, tooLarge or unreadable. */ readonly reason: string;
  }
  interface StartScrubRequest {
    /** The most that the pass reads; at least 65,536. */ readonly bytesPerSecond: number;
  }
  interface SubscriptionChoice {
    /** False if these members do not subscribe to the topic. */ readonly subscribed: boolean;
    /** `*`, `TAG a || b` or `SQL a > 5`. */ readonly filter: string;
    /** The number of members with this subscription. */ readonly clientCount: number;
    /** A sample of these members. */ readonly clientIds: readonly string[];
  }
  interface SubscriptionConflict {
    /** The topic. */ readonly topic: string;
    /** The different subscriptions: at least two, with the most common first. */ readonly choices: readonly SubscriptionChoice[];
  }
  /** A consumer group in one topic. */
  interface SubscriptionSummary {
    readonly topic: string;
    readonly lag: number;
    readonly lagEstimated: boolean;
    /** The age of the oldest unacknowledged message; 0 without lag, -1 = not known. */ readonly lagMs: number;
    /** Held by consumers. */ readonly inFlight: number;
    /** Delivered before, and waiting for the next delivery. */ readonly retrying: number;
    /** Sent to the topic, and delivered to the group. */ readonly inRate: number;
    readonly outRate: number;
    /** The topic's permission forbids reading. */ readonly unreadable: boolean;
    /** "*", "TAG a || b" or "SQL a > 5"; empty = not known. */ readonly filter: string;
    /** If none of the newest messages matches the filter, their number; -1 = the topic is empty. */ readonly unmatched: number;
    /** The message that holds back the committed offset of a queue, if there is one. */ readonly blocker: OpenMessage | null;
    readonly blockerKind: BlockerKind;
    /** The time since the last election, if a queue with lag has made no progress since; otherwise -1. */ readonly unservedMs: number;
    /** The age from which a message is late, by what the group has asked for or usually takes. */ readonly lateAfterMs: number;
    /** The group has members, and none of them subscribes to the topic. */ readonly unsubscribed: boolean;
    /** The rule that makes the members wait in every queue with lag, such as "migration"; empty = none. */ readonly waitReason: string;
  }
  interface SummarizeGroupsRequest {
    /** Only the groups that read this topic, with their figures in it; empty = all. */ readonly topic: string;
    /** Only names that contain this text, in any case. */ readonly filter: string;
    /** Accepts figures that were computed this long ago; at most 35,000. */ readonly maxAgeMs: number;
  }
  interface SummarizeGroupsResponse { readonly result: AdminResult | null; readonly groups: readonly GroupSummary[]; }
  /** Summaries are not sorted or paged here: the order depends on the totals of all broker groups. Rates are per second over the last 10 to 20 s, for both protocols, as counted by the leader. */
  interface SummarizeTopicsRequest {
    /** Only this topic; empty = all. */ readonly name: string;
    /** Only names that contain this text, in any case. */ readonly filter: string;
    /** Accepts figures that were computed this long ago; at most 35,000. */ readonly maxAgeMs: number;
  }
  interface SummarizeTopicsResponse { readonly result: AdminResult | null; readonly topics: readonly TopicSummary[]; }
  interface TimerName {
    /** The delivery time in ListDelayedMessages. Elsewhere it is group time, as in PendingTimer. */ readonly dueMs: number;
    readonly id: number;
  }
  /** At most 1,024. */
  interface TimerNames { readonly timers: readonly TimerName[]; }
  /** due_ms is the delivery time, including the clock correction. */
  interface TimerRecord { readonly dueMs: WallMs; readonly id: number; readonly record: Buffer; }
  interface Topic {
    readonly name: string;
    /** NORMAL, FIFO, DELAY, TRANSACTION, MIXED, LITE, PRIORITY. */ readonly type: string;
    /** 0 keeps the current number, or selects the default for a new topic. */ readonly queues: number;
    /** Bits: 4 readable, 2 writable. In a request, 0 keeps the current permission, or selects 6 for a new topic. */ readonly permission: number;
    /** RocketMQ's readQueueNums: this many queues stay readable. At least queues, or 0 for none. If it is absent, a change of queues resets it. */ readonly minReadQueues?: number;
    /** See PutTopicRetentionRequest. A change of either limit needs the permission Update. */ readonly retentionMs?: number;
    readonly retentionBytes?: number;
    /** RocketMQ's order, which brokers only report. */ readonly order?: boolean;
    /** Replaces the setting liteTopicIdleMs if it is positive. Default: -1. */ readonly liteExpirationMinutes?: number;
  }
  interface TopicMigration {
    readonly name: string;
    /** Counts the changes, from 1. A change must have the next number. */ readonly revision: number;
    /** preparing, switch-paused, switching, switched, rollback-paused, rolling-back or rolled-back. */ readonly phase: string;
    /** none, keep or strict. */ readonly order: string;
    /** The consumer groups that get no messages of the topic from RaftMQ yet. */ readonly heldGroups: readonly string[];
    /** The permissions at the old broker groups before the switch. */ readonly oldPermissions: readonly BrokerGroupPermission[];
    /** Set by the broker, in Unix milliseconds. */ readonly changedAtMs: WallMs;
    /** After this time, a paused phase ends, and RaftMQ takes the sends. */ readonly pauseMs: number;
  }
  interface TopicName { readonly topic: string; }
  /** A consumer that has asked this leader for messages of a topic in the last minute. */
  interface TopicPuller {
    readonly group: string;
    /** Empty for the consumers of the group that wait for leases. */ readonly clientId: string;
    readonly queueIds: readonly number[];
  }
  interface TopicQueues {
    readonly topic: Topic | null;
    /** Differs between broker groups, between clusters, and after the topic is recreated. */ readonly generation: string;
    /** The log entry that created the topic. */ readonly createdIndex: number;
    readonly queues: readonly QueueStats[];
    /** The broker groups that message groups are hashed over; empty = all that have the topic. */ readonly owners: readonly string[];
    /** The owners before the first reassignment; empty if there was none. */ readonly firstOwners: readonly string[];
    /** Oldest first. */ readonly queueChanges: readonly QueueCountChange[];
    readonly fences: readonly ReassignmentFence[];
    readonly cursors: readonly CopyCursor[];
    /** Pending or parked. */ readonly openTransactions: number;
    readonly readers: readonly ReaderOffsets[];
    /** With with_offsets: the log position of each queue's newest message; -1 if it has none. */ readonly lastPositions: readonly number[];
    /** With with_pullers. */ readonly pullers: readonly TopicPuller[];
  }
  interface TopicReader { readonly topic: string; readonly group: string; }
  interface TopicStats {
    readonly topic: Topic | null;
    /** Queues with an ID of topic.queues or more accept no messages, and are removed once consumed. */ readonly queues: readonly QueueStats[];
  }
  interface TopicStorage {
    readonly result: AdminResult | null;
    /** Of its messages as they are stored. */ readonly sizeBytes: number;
    /** The size comes from samples. */ readonly sizeEstimated: boolean;
    /** 0 = no limit of its own. */ readonly retentionMs: number;
    readonly retentionBytes: number;
  }
  interface TopicSummary {
    readonly topic: Topic | null;
    readonly messages: number;
    /** -1 = not measured yet. */ readonly sizeBytes: number;
    readonly sizeEstimated: boolean;
    readonly inRate: number;
    readonly inBytesRate: number;
    readonly outRate: number;
    readonly readers: readonly GroupLag[];
    /** These five only for a single topic. */ readonly queues: readonly QueueStats[];
    readonly retentionMs: number;
    readonly retentionBytes: number;
    readonly tiers: TopicTiers | null;
    /** The age limit of the broker group, which applies if retention_ms is 0. */ readonly defaultRetentionMs: number;
  }
  interface TopicTags { readonly topic: string; readonly tags: readonly string[]; }
  /** The estimated space of a topic on one replica, and in the bucket. */
  interface TopicTiers { readonly logBytes: number; readonly archiveBytes: number; readonly s3Bytes: number; }
  interface TraceEvent {
    readonly timestamp: WallMs;
    /** DELIVERED, ACKED, INVISIBLE_CHANGED, DEAD_LETTERED; COMMITTED, ROLLED_BACK of a half message. */ readonly what: string;
    readonly group: string;
    /** The client that received the message. */ readonly clientId: string;
    /** The lease that the client presented. */ readonly leaseId: number;
    /** The invisible time that starts with this event. */ readonly invisibleMs: number;
    /** The next delivery does not count as one more attempt. */ readonly suspended: boolean;
    readonly position: number;
  }
  interface TraceMessageRequest {
    /** Of a message that was found. */ readonly position: number;
    /** The next_position of the previous response; 0 in the first request. */ readonly fromPosition: number;
  }
  interface TraceMessageResponse {
    readonly result: AdminResult | null;
    readonly message: FoundMessage | null;
    /** In the order of the log. */ readonly events: readonly TraceEvent[];
    /** The current state of the message for each consumer group of the topic. */ readonly groups: readonly GroupConsumeStatus[];
    /** The trace goes on here; 0 = it is complete. */ readonly nextPosition: number;
    readonly missingBytes: number;
    /** Of each entry of groups, in the message's queue. Pull consumers leave no other record. */ readonly committedOffsets: readonly number[];
  }
  interface Transaction {
    readonly transactionId: string;
    readonly topic: string;
    /** pending, parked, committed, rolled-back. */ readonly state: string;
    /** Who sent the message. */ readonly clientId: string;
    readonly bodySizeBytes: number;
    /** Times are Unix milliseconds, 0 = none. */ readonly storedAtMs: WallMs;
    /** The number of transaction checks so far. */ readonly checks: number;
    readonly nextCheckAtMs: WallMs;
    readonly parkedAtMs: WallMs;
    readonly decidedAtMs: WallMs;
    /** Whether the decision was the response to a transaction check. */ readonly decidedByCheck: boolean;
    /** Of open transactions, and only from GetTransaction. */ readonly message: TransactionMessage | null;
    /** Only from ListTransactions, which reads the keys of up to 500 messages or 4 MiB. Separated by spaces. */ readonly keys: string;
    readonly keysRead: boolean;
  }
  interface TransactionMessage {
    readonly tag: string;
    readonly keys: readonly string[];
    readonly userProperties: Record<string, string>;
    readonly messageGroup: string;
    readonly bornTimestampMs: WallMs;
    readonly bornHost: string;
    readonly body: Buffer;
  }
  interface TransactionsResponse { readonly result: AdminResult | null; readonly transactions: readonly Transaction[]; }
  interface TransferLeadershipRequest {
    /** -1 = the most advanced follower. */ readonly target: number;
  }
  interface User {
    readonly name: string;
    /** Normal or Super. */ readonly type: string;
    readonly enabled: boolean;
    readonly createdAtMs: WallMs;
    readonly passwordChangedAtMs: WallMs;
    /** False if no cluster secret of the leader decrypts the password, so the user cannot log in. */ readonly passwordReadable: boolean;
    readonly aclEntries: number;
  }
  interface UserAcl { readonly user: string; readonly entries: readonly AclEntry[]; }
  interface VerifyMessageRequest {
    /** The client's message id, or RocketMQ's offset message id. */ readonly messageId: string;
    /** Only there; empty = anywhere. */ readonly topic: string;
    readonly group: string;
    /** If empty, the broker prefers a member that supports the request. */ readonly clientId: string;
    /** For the client, 1 .. 50000. */ readonly timeoutMs: number;
  }
  interface VerifyMessageResponse {
    readonly result: AdminResult | null;
    /** The member that processed the message. */ readonly clientId: string;
    /** Whether its listener succeeded. */ readonly consumed: boolean;
    /** The failure as the member describes it; may be empty. */ readonly reason: string;
    /** The connected members; a subset if there are many. */ readonly clientIds: readonly string[];
  }
  interface WhoAmIRequest { }
  interface WhoAmIResponse {
    /** off, audit or enforce. */ readonly mode: string;
    readonly hasUsers: boolean;
    /** Empty if the caller is not authenticated, which is always the case in mode off. */ readonly name: string;
    /** Normal or Super. */ readonly type: string;
    /** The mode is enforce, and the caller's ACL allows no action other than Get and List. */ readonly readOnly: boolean;
    /** The mode is enforce, and the caller lacks Get on the cluster. */ readonly restricted: boolean;
    /** Increases when the caller's status, type or password is set; 0 without a user. */ readonly revision: number;
  }
  /** A replica's view of the witness of its broker group. */
  interface WitnessStatus {
    readonly id: number;
    /** host:port of its Raft port. */ readonly address: string;
    /** This replica has a Raft connection to it. */ readonly isConnected: boolean;
    /** From the leader: it responds, and its vote counts. */ readonly isActive: boolean;
    /** From the leader: the other replica could be elected now. */ readonly canFailOver: boolean;
    /** The only replica that has the newest messages; -1 = both have them, or this replica cannot tell. */ readonly soleId: number;
    /** The newest format version that both it and this replica support; 0 without a connection. */ readonly formatVersionMax: number;
  }
}
