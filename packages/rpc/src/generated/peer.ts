// Generated from proto/raftmq/peer/v1/peer.proto by `npm run generate:proto`. Do not edit.
export declare namespace peerProto {
  interface Cluster {
    SyncMetadata: { kind: 'unary'; request: SyncMetadataRequest; response: SyncMetadataResponse };
  }
  interface Peer {
    AnswerFrame: { kind: 'unary'; request: RemotingFrame; response: RemotingFrame };
    AskClassicClient: { kind: 'unary'; request: AskRemotingClientRequest; response: RemotingFrame };
    AskClient: { kind: 'unary'; request: AskClientRequest; response: AskClientResponse };
    AttachSlave: { kind: 'unary'; request: AttachSlaveRequest; response: AttachSlaveResponse };
    AwaitApplied: { kind: 'unary'; request: AwaitAppliedRequest; response: AwaitAppliedResponse };
    ClientsLost: { kind: 'unary'; request: ClientsLostRequest; response: ClientsLostResponse };
    FindClassicClients: { kind: 'unary'; request: FindRemotingClientsRequest; response: FindRemotingClientsResponse };
    FindMembers: { kind: 'unary'; request: FindMembersRequest; response: FindMembersResponse };
    FindProducers: { kind: 'unary'; request: FindProducersRequest; response: FindProducersResponse };
    ForwardCalls: { kind: 'serverStream'; request: ForwardCallsRequest; response: ForwardCallsResponse };
    GetFeatures: { kind: 'unary'; request: GetFeaturesRequest; response: GetFeaturesResponse };
    HandCommand: { kind: 'unary'; request: HandCommandRequest; response: HandCommandResponse };
    ListMembers: { kind: 'unary'; request: ListMembersRequest; response: ListMembersResponse };
    NoteQueueOwner: { kind: 'unary'; request: NoteQueueOwnerRequest; response: NoteQueueOwnerResponse };
    NoteRemotingGroups: { kind: 'unary'; request: NoteRemotingGroupsRequest; response: NoteRemotingGroupsResponse };
    ReportDisk: { kind: 'unary'; request: ReportDiskRequest; response: ReportDiskResponse };
  }
  interface AskClientRequest {
    readonly clientId: string;
    readonly nonce: string;
    readonly command: Buffer;
    readonly timeoutMs: number;
  }
  interface AskClientResponse {
    readonly error: string;
    readonly code: number;
    readonly text: string;
  }
  interface AskRemotingClientRequest {
    readonly connectionId: string;
    readonly frame: Buffer;
    readonly timeoutMs: number;
  }
  interface AttachSlaveRequest {
    readonly cluster: string;
    readonly brokerGroup: string;
    readonly replica: string;
    readonly hasLog: boolean;
    readonly offsets: readonly SlaveOffset[];
  }
  interface AttachSlaveResponse {
    readonly refused: string;
  }
  interface AwaitAppliedRequest {
    readonly index: number;
  }
  interface AwaitAppliedResponse {
    readonly appliedIndex: number;
    readonly hasUsers: boolean;
  }
  interface BundledCall {
    readonly headers: {[key: string]: string};
    readonly ageMs: number;
    readonly request: Buffer;
  }
  interface BundledResult {
    readonly index: number;
    readonly status: number;
    readonly content: Buffer;
  }
  interface ClientsLostRequest {
    readonly clientIds: readonly string[];
  }
  interface ClientsLostResponse {
  }
  interface FindMembersRequest {
    readonly group: string;
    readonly countMax: number;
  }
  interface FindMembersResponse {
    readonly members: readonly Member[];
  }
  interface FindProducersRequest {
    readonly topic: string;
    readonly countMax: number;
  }
  interface FindProducersResponse {
    readonly clientIds: readonly string[];
  }
  interface FindRemotingClientsRequest {
    readonly kind: string;
    readonly name: string;
    readonly publishesTo: string;
  }
  interface FindRemotingClientsResponse {
    readonly clients: readonly RemotingClientInfo[];
  }
  interface ForwardCallsRequest {
    readonly path: string;
    readonly calls: readonly BundledCall[];
  }
  interface ForwardCallsResponse {
    readonly results: readonly BundledResult[];
  }
  interface GetFeaturesRequest {
  }
  interface GetFeaturesResponse {
    readonly features: readonly string[];
    readonly version: string;
    readonly formatVersionMax: number;
    readonly dataFormatVersion: number;
  }
  interface GroupMember {
    readonly group: string;
    readonly clientId: string;
    readonly connectionId: string;
  }
  interface HandCommandRequest {
    readonly clientId: string;
    readonly command: Buffer;
  }
  interface HandCommandResponse {
    readonly written: boolean;
  }
  interface ListMembersRequest {
  }
  interface ListMembersResponse {
    readonly members: readonly GroupMember[];
  }
  interface Member {
    readonly clientId: string;
    readonly clientType: number;
    readonly language: string;
  }
  interface MetadataRecord {
    readonly key: string;
    readonly version: MetadataVersion | null;
    readonly deletion: MetadataVersion | null;
    readonly deleted: boolean;
    readonly value: Buffer;
  }
  interface MetadataVersion {
    readonly counter: number;
    readonly brokerGroup: string;
  }
  interface NoteQueueOwnerRequest {
    readonly group: string;
    readonly clientId: string;
    readonly queues: readonly string[];
    readonly owns: boolean;
  }
  interface NoteQueueOwnerResponse {
  }
  interface NoteRemotingGroupsRequest {
    readonly nodeId: number;
    readonly groups: readonly string[];
    readonly changed: readonly string[];
  }
  interface NoteRemotingGroupsResponse {
  }
  interface RemotingClientInfo {
    readonly connectionId: string;
    readonly clientId: string;
    readonly language: string;
    readonly version: number;
    readonly group: string;
    readonly consumeType: string;
    readonly messageModel: string;
    readonly consumeFromWhere: string;
    readonly subscriptions: readonly RemotingSubscription[];
    readonly seenAtMs: number;
  }
  interface RemotingFrame {
    readonly frame: Buffer;
  }
  interface RemotingSubscription {
    readonly topic: string;
    readonly expressionType: string;
    readonly subString: string;
    readonly subVersion: number;
  }
  interface ReportDiskRequest {
    readonly nodeId: number;
    readonly isFull: boolean;
    readonly isLog: boolean;
  }
  interface ReportDiskResponse {
  }
  interface SlaveOffset {
    readonly group: string;
    readonly topic: string;
    readonly queueId: number;
    readonly offset: number;
    readonly baseOffset: number;
  }
  interface SyncMetadataRequest {
    readonly cluster: string;
    readonly brokerGroup: string;
    readonly checksums: Buffer;
    readonly fromBucket: number;
    readonly records: readonly MetadataRecord[];
    readonly forgotten: number;
    readonly awaitFollowers: boolean;
  }
  interface SyncMetadataResponse {
    readonly result: SyncResult | null;
    readonly open: boolean;
    readonly joined: boolean;
    readonly buckets: readonly number[];
    readonly records: readonly MetadataRecord[];
    readonly forgotten: number;
    readonly formatVersion: number;
  }
  interface SyncResult {
    readonly code: number;
    readonly message: string;
  }
}
