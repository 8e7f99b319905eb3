/** The decoded messages of proto/raftmq/namesrv/v1/namesrv.proto. */

import { type WallMs } from '@raftmq/base';
import { type TlsRefusal } from '@raftmq/rpc';

/** Full name of the NameServer's service. */
export const NAMESRV_SERVICE = 'raftmq.namesrv.v1.NameServer';

/** The valid names of a cluster or a broker group. Such a name is safe as a file name. */
export const BROKER_NAME_PATTERN = /^[A-Za-z0-9_-]{1,127}$/;

/** The default of `maxTopics`, on brokers and NameServers. */
export const DEFAULT_MAX_TOPICS = 50_000;

/** A topic as one broker group has it. */
export interface RouteTopic {
  readonly name: string;
  /** NORMAL, FIFO, DELAY, TRANSACTION, MIXED, LITE, PRIORITY. */
  readonly type: string;
  readonly readQueues: number;
  readonly writeQueues: number;
  /** Bits: 4 readable, 2 writable. */
  readonly permission: number;
}

/** A replica's addresses and Raft state and, if it is the leader, the topics of its group. */
export interface BrokerRegistration {
  readonly cluster: string;
  readonly brokerGroup: string;
  readonly nodeId: number;
  /** Wall clock at the start of the process: an older start never replaces a newer one. */
  readonly startedAtMs: WallMs;
  /** `host:port` each; '' = none. */
  readonly grpcAddress: string;
  readonly remotingAddress: string;
  readonly metricsAddress: string;
  readonly raftAddress: string;
  /** The addresses inside the cluster's network; '' or absent = the advertised one above. */
  readonly internalAddress?: string;
  readonly internalRemotingAddress?: string;
  /** `host:port` for remoting clients at the floating address; '' or absent unless one replica holds it. */
  readonly floatingAddress?: string;
  /** The broker group is drained or being decommissioned; absent = it is not. */
  readonly isDrained?: boolean;
  /** The number of broker groups in the cluster, as far as this replica knows; 0 or absent = not reported. */
  readonly brokerGroupCount?: number;
  /** The node IDs of all replicas; empty or absent = not reported. */
  readonly memberIds?: readonly number[];
  readonly term: number;
  /** -1 = none known. */
  readonly leaderId: number;
  /** Grows with every change of the topics, along the log. */
  readonly topicsVersion: number;
  readonly topics: readonly RouteTopic[];
  /** Topics that did not change are left out: the NameServer has them from this stream. */
  readonly topicsUnchanged: boolean;
  /**
   * With `topicsUnchanged`: the topics changed since `changedSinceVersion`. Those missing from
   * `topics` were deleted.
   */
  readonly changedTopics: readonly string[];
  readonly changedSinceVersion: number;
  /** The broker's `accessControl` setting; '' or absent = not reported. */
  readonly accessControl?: string;
  /** `master` or `slave` in a master-slave pair; otherwise '' or absent. */
  readonly pairRole?: string;
  /** The broker's settings of these names; '' or absent = unknown. */
  readonly machineName?: string;
  readonly zone?: string;
  /** Equal at all replicas of a broker group (ADR 0068); '' or absent = unknown. */
  readonly dataId?: string;
  /** If set, the message is not a registration. */
  readonly verdict?: AccessVerdict | null;
}

/** Asks a broker whether the sender of a remoting request to a NameServer may make it. */
export interface AccessQuestion {
  readonly id: number;
  /** `host:port` of the sender. */
  readonly address: string;
  readonly frame: Buffer;
}

/** The response to an {@link AccessQuestion}. */
export interface AccessVerdict {
  readonly id: number;
  readonly userName: string;
  /** The text for the sender; '' = the request is allowed. */
  readonly refusal: string;
  /** The broker does not know the current users. */
  readonly isUndecided: boolean;
  /** The user has only a share of the NameServer's tables. */
  readonly isNormalUser?: boolean;
}

/** A caller that is at its share of a NameServer's table. */
export interface ReachedShare {
  readonly table: string;
  /** A user name or an IP address. */
  readonly holder: string;
  /** What the caller holds, and the size of the whole table, in the table's unit. */
  readonly held: number;
  readonly limit: number;
}

export interface RegistrationAck {
  readonly topicsVersion: number;
  /** '' = accepted; otherwise the reason and the fix. */
  readonly refused: string;
  /** The NameServer's limit on the topics of one broker group; 0 or absent = not reported. */
  readonly maxTopics?: number;
  /** The topics of an accepted registration that got no route because of that limit. */
  readonly omittedTopics?: number;
  /** The gRPC addresses of the brokers that this registration has replaced, or was refused for. */
  readonly conflicts?: readonly string[];
  /** The term and the members of the last leader; set only if they omit the caller. */
  readonly term?: number;
  readonly memberIds?: readonly number[];
  readonly reachedShares?: readonly ReachedShare[];
  readonly tlsRefusals?: readonly TlsRefusal[];
  /** If set, the message acknowledges nothing. */
  readonly question?: AccessQuestion | null;
}

/** One replica of a group. */
interface RouteReplica {
  readonly nodeId: number;
  /** The internal addresses at the NameServer's `internalPort`, otherwise the advertised ones. */
  readonly grpcAddress: string;
  readonly remotingAddress: string;
  /** '' or absent = `grpcAddress`. */
  readonly internalAddress?: string;
  readonly advertisedAddress?: string;
  readonly metricsAddress: string;
  readonly raftAddress: string;
  /** Since its last registration. */
  readonly ageMs: number;
  /** As in {@link BrokerRegistration}. */
  readonly pairRole?: string;
  readonly machineName?: string;
  readonly zone?: string;
}

/** The gRPC address at which other brokers reach a replica. */
export function internalAddressOf({
  grpcAddress,
  internalAddress = '',
}: Pick<RouteReplica, 'grpcAddress' | 'internalAddress'>): string {
  return internalAddress === '' ? grpcAddress : internalAddress;
}

/** A broker group, leader first among its replicas. */
export interface GroupRoute {
  readonly cluster: string;
  readonly brokerGroup: string;
  readonly term: number;
  /** -1 while no leader is known. */
  readonly leaderId: number;
  readonly replicas: readonly RouteReplica[];
  /** All replicas according to the leader of `term`; empty or absent = unknown, as in a topic's route. */
  readonly memberIds?: readonly number[];
  /** The queried topic; null in a response about the whole cluster. */
  readonly topic: RouteTopic | null;
  /** As in {@link BrokerRegistration}. Remoting clients get it as the master. */
  readonly floatingAddress?: string;
}

/**
 * The broker id under which remoting clients know a replica that is not the leader. Id 0 is the
 * leader's. A slave has its `brokerId`, and an old master that became a slave has 1.
 */
export function followerBrokerId(nodeId: number, isSlave: boolean): number {
  return isSlave ? Math.max(1, nodeId) : nodeId + 1;
}
