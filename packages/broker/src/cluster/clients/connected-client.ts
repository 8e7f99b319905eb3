import { type peerProto } from '@raftmq/rpc';
import { type ShareUser } from '@raftmq/base';

/** The wire protocol of a client: gRPC (RocketMQ 5) or remoting (the 4.x protocol). */
export type ClientProtocol = 'grpc' | 'remoting';

/**
 * A client of either protocol, in one role. A gRPC client has exactly one role. A remoting client
 * has one role per consumer group and producer group, all with the same client id.
 */
export interface ConnectedClient {
  readonly protocol: ClientProtocol;
  readonly clientId: string;
  /** A number of `apache.rocketmq.v2.ClientType`; 0 = not reported yet. */
  readonly clientType: number;
  /** The consumer group or producer group. '' for gRPC producers, which have no group. */
  readonly group: string;
  /** `JAVA`, `GO` and so on. '' if the client is known only from forwarded requests. */
  readonly language: string;
  /** The SDK's version, or ''. */
  readonly version: string;
  /** `host:port` of the client's connection to this replica, or ''. */
  readonly address: string;
  /** Of a remoting client that has authenticated. `ClientOwners` has the users of gRPC clients. */
  readonly user?: string | null;
  /** The filter (`*`, `TAG a || b`, `SQL a > 5`) by declared topic; '' = none, or unknown. */
  readonly subscriptions: ReadonlyMap<string, string>;
}

/** A connected member of a consumer group. */
export type GroupMember = peerProto.GroupMember;

/** A member whose connection has closed. */
export type LostMember = peerProto.LostMember;

/** Counts the clients of both protocols against one limit. */
export interface ClientCapacity {
  /** Called before a new client is added; throws to reject the client. */
  take(user: ShareUser): void;
  release(user: ShareUser): void;
}
