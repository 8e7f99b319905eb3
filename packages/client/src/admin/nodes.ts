import { type adminProto } from '@raftmq/rpc';
import { isRunning, type ReplicaResponse } from './every-replica.js';
import { type ReplicaRole } from './model.js';
import { versionsOf } from './upgrade.js';

/** The version and resource usage of a replica. */
export interface NodeFacts extends adminProto.NodeFacts {}

/** One replica of a broker group. Values that the replica did not report are null. */
export interface NodeInfo {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The ID of the replica within its broker group. */
  readonly nodeId: number;
  /** The gRPC address as `host:port`. */
  readonly address: string;
  /** Whether the replica responded, if only with a refusal. */
  readonly up: boolean;
  /** Set if the replica runs, but refuses this client: the reason. */
  readonly refusal?: string;
  /** The Raft role. */
  readonly role: ReplicaRole;
  /** The floating IP address of the broker group, if this replica holds it. */
  readonly heldAddress: string | null;
  /** The Raft term. */
  readonly term: number | null;
  /** The highest log index that the replica has applied. */
  readonly appliedIndex: number | null;
  /** How many entries that are committed in the broker group the replica has not applied yet. */
  readonly lagEntries: number | null;
  /** The format version of the broker group, as far as the replica has applied the log. */
  readonly formatVersion: number | null;
  /** The newest format version that the replica supports. */
  readonly formatVersionMax: number | null;
  /** The version and resource usage; also null if its health check failed. */
  readonly facts: NodeFacts | null;
}

/** Describes the replicas of one broker group. */
export function nodesOf(
  replicas: readonly ReplicaResponse<adminProto.GetHealthResponse>[],
): readonly NodeInfo[] {
  const commitIndex = Math.max(...replicas.map(({ status }) => status?.commitIndex ?? 0));
  return replicas.map((replica) => {
    const { brokerGroup, nodeId, address, status, response, refusal } = replica;
    const { formatVersion, formatVersionMax } = versionsOf(replica);
    return {
      brokerGroup,
      nodeId,
      address,
      up: isRunning(replica),
      ...(refusal !== undefined && { refusal }),
      role: (status?.role ?? 'unknown') as ReplicaRole,
      heldAddress: status?.heldAddress || null,
      term: status?.term ?? null,
      appliedIndex: status?.appliedIndex ?? null,
      lagEntries: status === null ? null : commitIndex - status.appliedIndex,
      formatVersion,
      formatVersionMax,
      facts: response?.facts ?? null,
    };
  });
}
