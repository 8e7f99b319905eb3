// Generated from proto/ by `npm run generate:proto`. Do not edit.
import type { WallMs } from '@raftmq/base';
export declare namespace peerProto {
  interface ArchiveGap { readonly fromPosition: number; readonly endPosition: number; }
  interface AskClientRequest {
    readonly clientId: string;
    /** The nonce of the command, which the client's response repeats. */ readonly nonce: string;
    /** An encoded apache.rocketmq.v2.TelemetryCommand. */ readonly command: Buffer;
    readonly timeoutMs: number;
  }
  interface AskClientResponse {
    /** The error code if the client did not respond, with the message in `text`; otherwise empty. */ readonly error: string;
    /** The status code of the client's response. */ readonly code: number;
    /** The text of the client's response. */ readonly text: string;
  }
  interface AskRemotingClientRequest {
    readonly connectionId: string;
    readonly frame: Buffer;
    /** 0 means a one-way request; success then means that the request was written. */ readonly timeoutMs: number;
  }
  interface AttachSlaveRequest {
    readonly cluster: string;
    readonly brokerGroup: string;
    /** id@raftHost:raftPort@grpcHost:grpcPort */ readonly replica: string;
    /** Whether the caller has log entries. */ readonly hasLog: boolean;
    /** What consumers committed at the slave while the master was down. */ readonly offsets: readonly SlaveOffset[];
  }
  interface AttachSlaveResponse {
    /** Empty if accepted; otherwise the reason and the remedy. */ readonly refused: string;
  }
  interface AwaitAppliedRequest { readonly index: number; }
  interface AwaitAppliedResponse {
    readonly appliedIndex: number;
    /** Whether the state at that index has the current users of the cluster. */ readonly hasUsers: boolean;
  }
  interface BundledCall {
    /** The headers of a forwarded call. Empty: those of the previous call. */ readonly headers: Record<string, string>;
    /** The time that the call has spent on the forwarding replica. */ readonly ageMs: number;
    readonly request: Buffer;
  }
  interface BundledResult {
    /** The position of the call in the request. */ readonly index: number;
    /** A gRPC status code. */ readonly status: number;
    /** The response if the status is OK, otherwise the error text. */ readonly content: Buffer;
  }
  interface CheckArchiveObjectRequest {
    readonly name: string;
    readonly location: string;
    /** data or index. */ readonly part: string;
    /** verify downloads the object. report is for the leader, which records damage before it responds. lookup reads only the catalog, and counts an obsolete object as missing. */ readonly purpose: string;
  }
  interface CheckArchiveObjectResponse {
    /** intact, damaged, missing or unknown. */ readonly state: string;
  }
  interface ClientsLostRequest { readonly members: readonly LostMember[]; }
  interface ClientsLostResponse { }
  /** Calls between broker groups, on their gRPC ports. Followers forward them to their leader. */
  interface Cluster {
    /** Synchronizes topics and consumer groups between two broker groups (docs/internals/adr/0014). */ SyncMetadata: { kind: 'unary'; request: SyncMetadataRequest; response: SyncMetadataResponse };
  }
  interface DamagedEntries {
    readonly fromIndex: number;
    readonly throughIndex: number;
    /** One of them holds the current membership. */ readonly hasMembership: boolean;
    readonly queues: readonly DamagedOffsets[];
  }
  interface DamagedOffsets { readonly topic: string; readonly queueId: number; readonly fromOffset: number; readonly endOffset: number; }
  /** Damaged entries of one known term, or the entries of one hole, which have lost their headers. */
  interface DamagedPart {
    readonly fromIndex: number;
    readonly throughIndex: number;
    /** The first entry from `from_index` on whose term is known. That term is `max_term`. */ readonly anchorIndex: number;
    readonly minTerm: number;
    readonly maxTerm: number;
    /** Only for a hole. */ readonly fromPosition: number;
    readonly endPosition: number;
  }
  interface DiskSpace {
    readonly totalBytes: number;
    readonly usedBytes: number;
    /** The commit log and the local archive files. */ readonly storeBytes: number;
    /** The replica's effective retentionDiskPercent, and its diskRefusePercent. */ readonly cleanupPercent: number;
    readonly refusePercent: number;
  }
  /** What the client's replica knows about a forwarded request (docs/internals/formats/envelope.md). */
  interface Envelope {
    /** The password of a request that creates or updates a user; empty if it sets none. */ readonly encryptedPassword: Buffer;
    /** From the last heartbeat of a remoting consumer; empty if it does not name the consumer group. */ readonly clientId: string;
    readonly messageModel: string;
    readonly consumeType: string;
    /** From that heartbeat, or as the client has just reported it. */ readonly consumeFromWhere: string;
    /** The filter of a pull that names none. */ readonly filter: PullFilter | null;
    /** The pull has spent its polling time waiting for a heartbeat. */ readonly hasPolled: boolean;
    /** A broadcasting push consumer pulls from what was the end of the queue. */ readonly startsAtEnd: boolean;
    /** What the forwarding follower has read for a pull. */ readonly followerRead: FollowerRead | null;
    /** The maxReconsumeTimes of a POP consumer: infinite if it enforces none, and absent if unknown. */ readonly retryLimit?: number;
    /** The POP consumer must get one message at a time. */ readonly popsSingly: boolean;
    /** The gRPC client that asks for a route or an assignment uses TLS. */ readonly usesTls: boolean;
    /** Of a gRPC client that receives from a LITE topic: a number of apache.rocketmq.v2.ClientType. */ readonly clientType: number;
    /** Makes a ChangeInvisibleDuration call release the messages of this receive instead of one message. */ readonly failedReceive: FailedReceive | null;
  }
  /** A ReceiveMessage call of unknown outcome, whose client has got no message. */
  interface FailedReceive { readonly attemptId: string; readonly pollingMs: number; }
  interface FindProducersRequest {
    /** Full name. */ readonly topic: string;
    readonly countMax: number;
  }
  interface FindProducersResponse { readonly clientIds: readonly string[]; }
  interface FindRemotingClientsRequest {
    /** "consumer" or "producer": the name is that of a group, or empty for all. "client": it is a client id. "requester": it identifies a request message, and the client is the one that waits for its reply. */ readonly kind: string;
    readonly name: string;
    /** If set, only clients whose user may publish to this topic. */ readonly publishesTo: string;
  }
  interface FindRemotingClientsResponse { readonly clients: readonly RemotingClientInfo[]; }
  interface FollowerRead { readonly topicEpoch: number; readonly nextOffset: number; readonly count: number; readonly sizeBytes: number; }
  interface ForwardCallsRequest {
    /** The method of all calls: /package.Service/Method. */ readonly path: string;
    /** At most 512. */ readonly calls: readonly BundledCall[];
  }
  interface ForwardCallsResponse { readonly results: readonly BundledResult[]; }
  interface ForwardRemotingRequest {
    /** The client's frame, as in docs/internals/formats/remoting.md. */ readonly frame: Buffer;
    /** Identifies the client's connection: host:port/suffix. */ readonly connectionId: string;
    /** Absent if it is empty. */ readonly envelope: Envelope | null;
  }
  interface ForwardRemotingResponse {
    readonly frame: Buffer;
    /** Absent if it is empty. */ readonly envelope: ResponseEnvelope | null;
  }
  interface GetFeaturesRequest { }
  interface GetFeaturesResponse {
    /** The version of the build. */ readonly version: string;
    /** The newest format version that the build supports. */ readonly formatVersionMax: number;
    /** The format version that the data directory is marked with. */ readonly dataFormatVersion: number;
  }
  interface GetLogDamageRequest { }
  interface GetLogDamageResponse {
    readonly firstIndex: number;
    readonly lastIndex: number;
    /** The last entry that the durable state reflects. */ readonly appliedIndex: number;
    /** Ascending. */ readonly ranges: readonly DamagedEntries[];
    /** The damaged entries whose sizes are unknown. */ readonly headerlessCount: number;
    /** The term of the last intact entry with records. */ readonly recordsTerm: number;
    /** This replica leads, and accepts writes. */ readonly isWritable: boolean;
    /** All members have responded that they have no intact copy. */ readonly hasAskedAll: boolean;
    /** A topic that a damaged, unapplied entry must have deleted or resized. */ readonly changedTopic: string;
    /** The ConsumeQueues are behind `applied_index`, so `ranges` may lack offsets. */ readonly isRebuildingQueues: boolean;
    /** The entries of `ranges`, divided by what is known about their terms. Ascending. Omits a hole that is being repaired. */ readonly parts: readonly DamagedPart[];
  }
  /** Fails if the first or the last entry cannot be read. */
  interface GetLogExtentRequest {
    readonly fromIndex: number;
    readonly throughIndex: number;
    /** Entries of later terms are left out, except for the first entry. */ readonly maxTerm: number;
  }
  interface GetLogExtentResponse {
    readonly throughIndex: number;
    readonly firstTerm: number;
    readonly lastTerm: number;
    readonly fromPosition: number;
    readonly endPosition: number;
  }
  interface GroupMember {
    readonly group: string;
    readonly clientId: string;
    /** Of a remoting member, which holds leases under this name; empty for a gRPC member. */ readonly connectionId: string;
    /** It is a remoting member in CLUSTERING mode, and this is not its connection to the floating address. */ readonly dividesQueues: boolean;
    /** Of a remoting member: the time since its first request, and since its last one. */ readonly connectedMs: number;
    readonly silentMs: number;
    /** A number of apache.rocketmq.v2.ClientType. */ readonly clientType: number;
    /** JAVA, NODE_JS, RAFTMQ and so on. */ readonly language: string;
  }
  interface GroupTopics { readonly group: string; readonly topics: readonly string[]; }
  interface HoldArchiveFilesRequest {
    /** As in ListArchiveFilesResponse. */ readonly files: Buffer;
  }
  interface HoldArchiveFilesResponse {
    /** Whether this replica has all of them. */ readonly isHeld: boolean;
  }
  interface KeepPartialCopiesRequest {
    /** Ascending. */ readonly ranges: readonly ArchiveGap[];
  }
  interface KeepPartialCopiesResponse { }
  interface ListArchiveFilesRequest {
    /** Only the files that end after this log position. */ readonly fromPosition: number;
  }
  interface ListArchiveFilesResponse {
    /** Their number as a varint, then each as in the command replace-files. In log order. */ readonly files: Buffer;
    /** Where the list ends. */ readonly endPosition: number;
    /** Where the log of this replica starts. */ readonly logPosition: number;
  }
  interface ListArchiveGapsRequest {
    /** Only the files of the durable catalog count as readable. */ readonly filesOnly: boolean;
  }
  interface ListArchiveGapsResponse {
    /** Ascending. The last one follows the log. */ readonly gaps: readonly ArchiveGap[];
  }
  interface ListMembersRequest {
    /** Full name; empty = all consumer groups. */ readonly group: string;
  }
  interface ListMembersResponse { readonly members: readonly GroupMember[]; }
  interface ListPullPositionsRequest { }
  interface ListPullPositionsResponse {
    /** 0 = this replica is not the leader. */ readonly term: number;
    readonly positions: readonly PullPosition[];
  }
  interface ListReadersRequest { }
  interface ListReadersResponse {
    readonly readers: readonly GroupTopics[];
    /** If false, the list is empty, because only the leader is sure to know all readers. */ readonly isLeader: boolean;
  }
  interface ListRepairInputsResponse {
    /** As in ListArchiveFilesResponse, in any order. */ readonly files: Buffer;
    /** Ascending. */ readonly logRanges: readonly ArchiveGap[];
  }
  interface LostMember {
    readonly clientId: string;
    readonly group: string;
    /** The member has left unless the leader hears from it within this time. */ readonly reconnectMs: number;
  }
  interface MetadataRecord {
    /** Kind and name: topic/orders. */ readonly key: string;
    readonly version: MetadataVersion | null;
    /** The last deletion that it came after; left out = none is known. */ readonly deletion: MetadataVersion | null;
    readonly deleted: boolean;
    /** docs/internals/formats/commands.md. */ readonly value: Buffer;
  }
  interface MetadataVersion { readonly counter: number; readonly brokerGroup: string; }
  /** A broker's use of the name of a broker group. */
  interface NameClaim {
    readonly cluster: string;
    readonly brokerGroup: string;
    readonly nodeId: number;
    /** host:port for clients. */ readonly address: string;
    /** As in raftmq.namesrv.v1.BrokerRegistration. */ readonly dataId: string;
    /** Random for each start. */ readonly startId: string;
    /** 2^53 - 1 until the broker has passed its checks at startup. */ readonly startedAtMs: WallMs;
    /** Its data directory is new or restored, and it does not wait for a leader to admit it. */ readonly isFounder: boolean;
    /** Its broker group has no other member. */ readonly isAlone: boolean;
    readonly isLeader: boolean;
    /** Its Raft term, and the replicas that its log lists; empty if it lists none. See ADR 0109. */ readonly term: number;
    readonly memberIds: readonly number[];
  }
  interface NoteAdvertisedRequest {
    readonly nodeId: number;
    /** As in the Raft handshake. */ readonly address: string;
  }
  interface NoteAdvertisedResponse { }
  interface NoteFiltersRequest {
    readonly clientId: string;
    readonly group: string;
    readonly filters: readonly TopicFilter[];
    /** The Normal user for whose share the member counts; empty for none. */ readonly user: string;
  }
  interface NoteFiltersResponse { }
  interface NoteHolderRequest {
    readonly nodeId: number;
    /** The floating IP address. */ readonly address: string;
    /** False after the replica has lost the address. */ readonly holds: boolean;
    /** The replica is about to stop, so routes must not name the address. */ readonly isLeaving: boolean;
    /** Its connections at the address, which the next holder resets. At most 10,000. */ readonly connections: readonly TcpConnection[];
  }
  interface NoteHolderResponse {
    /** This replica does not hold the address, and has just connected to it. */ readonly hasReached: boolean;
    /** The replicas that have just told this one that they hold the address. */ readonly holderIds: readonly number[];
  }
  interface NoteQueueOwnerRequest {
    readonly group: string;
    readonly clientId: string;
    /** Each "topic/queueId". */ readonly queues: readonly string[];
    readonly owns: boolean;
  }
  interface NoteQueueOwnerResponse { }
  interface NoteRemotingGroupsRequest {
    readonly nodeId: number;
    /** All consumer groups with members in CLUSTERING mode. The list expires after 6 s. */ readonly groups: readonly string[];
    /** The consumer groups whose members must rebalance. */ readonly changed: readonly string[];
  }
  interface NoteRemotingGroupsResponse { }
  interface NoteSampleRequest {
    /** In Unix milliseconds; a multiple of 30,000. */ readonly timeMs: WallMs;
    /** At most 501. */ readonly rows: readonly SampleRow[];
    /** Whether every subject without a row had no traffic and no lag. */ readonly complete: boolean;
  }
  interface NoteSampleResponse { }
  /** Calls between the replicas of one broker group outside Raft, on their gRPC ports. They are not forwarded: each call concerns the replica that receives it. Replicas of different builds make these calls during a rolling upgrade, so the method names cannot change. */
  interface Peer {
    /** Producers with an open Telemetry stream at this replica that declared a topic. */ FindProducers: { kind: 'unary'; request: FindProducersRequest; response: FindProducersResponse };
    /** Writes a command to the Telemetry stream of a client of this replica. */ SendClientCommand: { kind: 'unary'; request: SendClientCommandRequest; response: SendClientCommandResponse };
    /** The members of consumer groups, of both protocols, that are connected to this replica. */ ListMembers: { kind: 'unary'; request: ListMembersRequest; response: ListMembersResponse };
    /** From the leader: one sample of rates and lag, which every replica keeps in memory for an hour. */ NoteSample: { kind: 'unary'; request: NoteSampleRequest; response: NoteSampleResponse };
    /** Writes a command to the Telemetry stream of a local client, and waits for the response. */ AskClient: { kind: 'unary'; request: AskClientRequest; response: AskClientResponse };
    /** To the leader: these members have no connection to the calling replica anymore. */ ClientsLost: { kind: 'unary'; request: ClientsLostRequest; response: ClientsLostResponse };
    /** The calling replica has changed the address that it advertises to clients. */ NoteAdvertised: { kind: 'unary'; request: NoteAdvertisedRequest; response: NoteAdvertisedResponse };
    /** The holder of the floating address repeats this every second, and once after it has lost it. */ NoteHolder: { kind: 'unary'; request: NoteHolderRequest; response: NoteHolderResponse };
    /** The build and the format versions of this replica. */ GetFeatures: { kind: 'unary'; request: GetFeaturesRequest; response: GetFeaturesResponse };
    /** Waits up to 1 s until this replica has applied an entry, and returns its position. */ AwaitApplied: { kind: 'unary'; request: AwaitAppliedRequest; response: AwaitAppliedResponse };
    /** From a replica of any broker group that has no leader: the records of users that it may lack. */ ReadUserRecords: { kind: 'unary'; request: ReadUserRecordsRequest; response: ReadUserRecordsResponse };
    /** To the leader: executes a forwarded remoting request. Fails with UNAVAILABLE on a follower. */ ForwardRemoting: { kind: 'unary'; request: ForwardRemotingRequest; response: ForwardRemotingResponse };
    /** To the leader: executes forwarded unary calls, and streams their results as they finish. */ ForwardCalls: { kind: 'serverStream'; request: ForwardCallsRequest; response: ForwardCallsResponse };
    /** The remoting clients that are connected to this replica. */ FindRemotingClients: { kind: 'unary'; request: FindRemotingClientsRequest; response: FindRemotingClientsResponse };
    /** Writes a request to a remoting client of this replica. */ AskRemotingClient: { kind: 'unary'; request: AskRemotingClientRequest; response: RemotingFrame };
    /** From the leader: a remoting consumer locked or unlocked queues. */ NoteQueueOwner: { kind: 'unary'; request: NoteQueueOwnerRequest; response: NoteQueueOwnerResponse };
    /** The consumer groups with remoting members at the caller, if all replicas share one address. */ NoteRemotingGroups: { kind: 'unary'; request: NoteRemotingGroupsRequest; response: NoteRemotingGroupsResponse };
    /** To the leader: the filters that a member has declared at the caller. Responds when they are recorded. */ NoteFilters: { kind: 'unary'; request: NoteFiltersRequest; response: NoteFiltersResponse };
    /** To a master: the caller is its slave, or is to become it. The call is idempotent. */ AttachSlave: { kind: 'unary'; request: AttachSlaveRequest; response: AttachSlaveResponse };
    /** The caller's disk is short of space (repeated every second), or has space again. */ ReportDisk: { kind: 'unary'; request: ReportDiskRequest; response: ReportDiskResponse };
    /** Compares two brokers that may use one name. If they conflict, the later one stops. */ CompareClaims: { kind: 'unary'; request: NameClaim; response: NameClaim };
    /** To the leader: the retention settings that the caller was started with, which its log lacks. */ ReportRetention: { kind: 'unary'; request: ReportRetentionRequest; response: ReportRetentionResponse };
    /** To the leader: the positions of the running consumers that commit no offsets. */ ListPullPositions: { kind: 'unary'; request: ListPullPositionsRequest; response: ListPullPositionsResponse };
    /** From another broker group: the consumer groups that read whole topics here. */ ListReaders: { kind: 'unary'; request: ListReadersRequest; response: ListReadersResponse };
    /** The damaged log entries of this replica, and what it would lose with them. */ GetLogDamage: { kind: 'unary'; request: GetLogDamageRequest; response: GetLogDamageResponse };
    /** Describes intact log entries of this replica, at indexes where another replica has damage. */ GetLogExtent: { kind: 'unary'; request: GetLogExtentRequest; response: GetLogExtentResponse };
    /** The caller has new copies of damaged log entries. */ RetryRepair: { kind: 'unary'; request: RetryRepairRequest; response: RetryRepairResponse };
    /** Bytes of an archive file, for a replica that lacks it. */ ReadArchivePart: { kind: 'unary'; request: ReadArchivePartRequest; response: ReadArchivePartResponse };
    /** The log positions that this replica can read neither from its log nor from archive files. */ ListArchiveGaps: { kind: 'unary'; request: ListArchiveGapsRequest; response: ListArchiveGapsResponse };
    /** Verifies the whole checksum of an object in the bucket, through this replica's endpoint. */ CheckArchiveObject: { kind: 'unary'; request: CheckArchiveObjectRequest; response: CheckArchiveObjectResponse };
    /** The end of the catalog, for a replica that must fetch files before it installs a snapshot. */ ListArchiveFiles: { kind: 'unary'; request: ListArchiveFilesRequest; response: ListArchiveFilesResponse };
    /** The local archive files and the intact log in a range, for a leader that must write its file again. */ ListRepairInputs: { kind: 'unary'; request: RepairInputRequest; response: ListRepairInputsResponse };
    /** The first committed entries of such a range of the log. */ ReadLogEntries: { kind: 'unary'; request: RepairInputRequest; response: ReadLogEntriesResponse };
    /** Verifies the first entries of a range of the log, for a replica that is about to discard its own copy. */ VerifyLog: { kind: 'unary'; request: ArchiveGap; response: VerifyLogResponse };
    /** Makes this replica fetch archive files, even if its catalog does not list them yet. */ HoldArchiveFiles: { kind: 'unary'; request: HoldArchiveFilesRequest; response: HoldArchiveFilesResponse };
    /** Keeps the local files and segments of ranges that an operator gives up, in `archive.damaged`. */ KeepPartialCopies: { kind: 'unary'; request: KeepPartialCopiesRequest; response: KeepPartialCopiesResponse };
  }
  interface PullFilter {
    /** TAG or SQL92. */ readonly expressionType: string;
    readonly subString: string;
    /** The consumer's last heartbeat has the same filter. */ readonly isDeclared: boolean;
  }
  interface PullPosition { readonly group: string; readonly topic: string; readonly queueId: number; readonly offset: number; }
  interface ReadArchivePartRequest {
    readonly name: string;
    /** data or index. */ readonly part: string;
    readonly at: number;
    /** At most 512 KiB are returned. */ readonly bytesMax: number;
    /** Counts the local copies from 0: the part in the archive, then those that were set aside. */ readonly copy: number;
  }
  interface ReadArchivePartResponse {
    /** Empty at the end of the copy, or if there is none. It may be damaged. */ readonly content: Buffer;
  }
  interface ReadLogEntriesResponse {
    /** Whole entries in their stored format; empty if this replica cannot read the first. */ readonly frames: Buffer;
  }
  /** The fields are those of SyncMetadataRequest. */
  interface ReadUserRecordsRequest { readonly cluster: string; readonly checksums: Buffer; readonly fromBucket: number; }
  interface ReadUserRecordsResponse {
    /** The buckets that differ, in ascending order. Later buckets may differ too. */ readonly buckets: readonly number[];
    /** The records of users in them. */ readonly records: readonly MetadataRecord[];
    /** Whether the callee has a leader, and has its users. */ readonly isCurrent: boolean;
  }
  /** A client as the member of one group. */
  interface RemotingClientInfo {
    /** Identifies its connection: host:port/suffix. */ readonly connectionId: string;
    readonly clientId: string;
    readonly language: string;
    readonly version: number;
    readonly group: string;
    /** Of consumers, as their heartbeats spell them. */ readonly consumeType: string;
    readonly messageModel: string;
    readonly consumeFromWhere: string;
    readonly subscriptions: readonly RemotingSubscription[];
    /** Its last heartbeat, Unix milliseconds. */ readonly seenAtMs: WallMs;
  }
  interface RemotingFrame {
    /** A frame as in docs/internals/formats/remoting.md; empty if there was no response. */ readonly frame: Buffer;
  }
  interface RemotingSubscription {
    readonly topic: string;
    /** TAG or SQL92. */ readonly expressionType: string;
    readonly subString: string;
    readonly subVersion: number;
  }
  interface RepairInputRequest {
    /** A replica in another term returns nothing. */ readonly term: number;
    readonly fromPosition: number;
    readonly endPosition: number;
    /** The term of the committed entries in the range; 0 if it is unknown. */ readonly entryTerm: number;
  }
  interface ReportDiskRequest {
    readonly nodeId: number;
    /** Disk usage is above diskRefusePercent. */ readonly isFull: boolean;
    /** The commit log and the archive take at least half of the used space. */ readonly isLog: boolean;
    /** Absent if the disk has enough space. */ readonly space: DiskSpace | null;
  }
  interface ReportDiskResponse { }
  interface ReportRetentionRequest {
    readonly nodeId: number;
    readonly retentionMs: number;
    /** 0 = no limit. */ readonly retentionBytes: number;
    readonly diskRetention: string;
  }
  interface ReportRetentionResponse { }
  /** What the leader tells the client's replica with a response. The client does not get it. */
  interface ResponseEnvelope {
    /** A one-way send has failed for a reason that can pass soon. */ readonly isTransient: boolean;
    /** This broker group does not have the delayed message that a send cancels. */ readonly lacksTimer: boolean;
    /** The leader agrees with `Envelope.follower_read`, and sends no messages. */ readonly acceptsFollowerRead: boolean;
  }
  interface RetryRepairRequest { }
  interface RetryRepairResponse { }
  interface SampleRow {
    /** "cluster", "topic NAME" or "group NAME". */ readonly subject: string;
    /** Messages per second. */ readonly inRate: number;
    readonly outRate: number;
    readonly lag: number;
  }
  interface SendClientCommandRequest {
    readonly clientId: string;
    /** An encoded apache.rocketmq.v2.TelemetryCommand. */ readonly command: Buffer;
  }
  interface SendClientCommandResponse {
    /** False when the client has no stream here, or does not read it. */ readonly written: boolean;
  }
  interface SlaveOffset {
    readonly group: string;
    readonly topic: string;
    readonly queueId: number;
    readonly offset: number;
    /** The replicated offset that this one follows; -1 = none. */ readonly baseOffset: number;
    /** Identifies the topic among those that had its name; 0 = unknown. */ readonly topicEpoch: number;
  }
  interface SyncMetadataRequest {
    /** Of the caller. */ readonly cluster: string;
    readonly brokerGroup: string;
    /** The checksums of the 256 record buckets: two unsigned big-endian 32-bit numbers each. */ readonly checksums: Buffer;
    /** Buckets before this one are done. */ readonly fromBucket: number;
    /** The records that the callee lacked, according to its previous response. */ readonly records: readonly MetadataRecord[];
    /** Deletions up to this counter are forgotten. */ readonly forgotten: number;
    /** Respond when the callee's followers have applied the records too. */ readonly awaitFollowers: boolean;
  }
  interface SyncMetadataResponse {
    readonly result: SyncResult | null;
    /** False if the callee keeps no records yet. */ readonly open: boolean;
    /** Whether the callee has received the cluster's metadata. */ readonly joined: boolean;
    /** The buckets that differ, in ascending order. Later buckets may differ too. */ readonly buckets: readonly number[];
    /** All records in them. */ readonly records: readonly MetadataRecord[];
    readonly forgotten: number;
    /** The callee's format version, or its initial one if it has not joined. */ readonly formatVersion: number;
    /** With await_followers: the callee's replicas that did not confirm the records in time. */ readonly unconfirmedIds: readonly number[];
  }
  interface SyncResult {
    /** A code of apache.rocketmq.v2.Code; 20000 = done. */ readonly code: number;
    readonly message: string;
  }
  interface TcpConnection { readonly localPort: number; readonly remoteHost: string; readonly remotePort: number; }
  interface TopicFilter {
    readonly topic: string;
    /** The filter as in a `subscriptions` record. */ readonly key: string;
  }
  interface VerifyLogResponse {
    /** The entries before this position are intact. */ readonly endPosition: number;
    /** Whether a damaged or deleted entry follows them. */ readonly hasGap: boolean;
  }
}
