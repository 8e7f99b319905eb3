import { FORMAT_VERSION_MIN } from '@raftmq/base';
import { type ReplicaResponse } from './every-replica.js';

/** The versions of one replica. All are null if the replica does not respond. */
export interface ReplicaVersions {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The ID of the replica within its broker group. */
  readonly nodeId: number;
  /** The version of its build, such as `0.1.0+g1a2b3c4d5e6f`. */
  readonly version: string | null;
  /** The format version of its broker group, as far as the replica has applied the log. */
  readonly formatVersion: number | null;
  /** The newest format version that its build supports. */
  readonly formatVersionMax: number | null;
}

/** The version of one witness, as the replicas of its broker group see it. */
export interface WitnessVersions {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The ID of the witness within its broker group. */
  readonly nodeId: number;
  /** The newest format version that it shares with a replica; null if no replica reports one. */
  readonly formatVersionMax: number | null;
}

/** The result of `AdminClient.cluster.upgradeStatus`. */
export interface UpgradeStatus {
  /**
   * - `finalized`: the cluster has the newest format version that any running broker supports.
   * - `pending`: all brokers and witnesses support a newer format version, and the upgrade can be finalized.
   * - `incomplete`: some brokers support a newer format version, and another broker or a witness is older or down.
   * - `unknown`: the running brokers need no finalization, but a whole broker group is down.
   */
  readonly state: 'finalized' | 'pending' | 'incomplete' | 'unknown';
  /** The lowest format version of any broker group that responds. */
  readonly formatVersion: number;
  /** The newest format version that any running broker supports. */
  readonly targetFormatVersion: number;
  /** The broker groups that have `targetFormatVersion` already, and so cannot go back. */
  readonly finalizedGroups: readonly string[];
  /** What prevents finalizing, with the remedies; empty unless the state is `incomplete` or `unknown`. */
  readonly obstacles: readonly string[];
  /** Every replica, by broker group and node ID. */
  readonly replicas: readonly ReplicaVersions[];
  /** Every witness that a responding replica names, by broker group. */
  readonly witnesses: readonly WitnessVersions[];
}

/** Reads the versions from the Raft status of a replica. */
export function versionsOf({
  brokerGroup,
  nodeId,
  status,
}: ReplicaResponse<object>): ReplicaVersions {
  return {
    brokerGroup,
    nodeId,
    version: status && status.version,
    formatVersion: status && status.formatVersion,
    formatVersionMax: status && status.formatVersionMax,
  };
}

/** Returns one witness, or two while the replicas disagree about its replacement. */
function witnessesOf(group: readonly ReplicaResponse<object>[]): WitnessVersions[] {
  const views = group.flatMap(({ status }) => status?.witness ?? []);
  return [...new Set(views.map(({ id }) => id))].map((nodeId) => ({
    brokerGroup: group[0]!.brokerGroup,
    nodeId,
    formatVersionMax:
      Math.max(...views.map((one) => (one.id === nodeId ? one.formatVersionMax : 0))) || null,
  }));
}

/** @param groups the replicas of each broker group */
export function upgradeStatusOf(
  groups: readonly (readonly ReplicaResponse<object>[])[],
): UpgradeStatus {
  const byGroup = groups.map((group) => group.map(versionsOf));
  const replicas = byGroup.flat();
  const target = Math.max(FORMAT_VERSION_MIN, ...replicas.map((one) => one.formatVersionMax ?? 0));
  // A follower may lag behind the version of its broker group. 0 = no replica responds.
  const versions = byGroup.map((group) =>
    Math.max(0, ...group.map((one) => one.formatVersion ?? 0)),
  );
  const formatVersion = Math.min(target, ...versions.filter((version) => version > 0));
  const isDone = formatVersion === target;
  const witnesses = groups.map(witnessesOf);
  const obstacles = byGroup.flatMap((group, at) => {
    if (versions[at]! >= target) return [];
    // Only an upgraded replica can tell whether the witness is upgraded.
    const isWitnessKnown = group.some((one) => one.formatVersionMax === target);
    return [
      ...groups[at]!.flatMap((one) => obstacleOf('replica', versionsOf(one), target, one.refusal)),
      ...(isWitnessKnown ? witnesses[at]! : []).flatMap((one) =>
        obstacleOf('witness', one, target),
      ),
    ];
  });
  const [clear, blocked] = isDone
    ? (['finalized', 'unknown'] as const)
    : (['pending', 'incomplete'] as const);
  const state = obstacles.length === 0 ? clear : blocked;
  const finalizedGroups = byGroup
    .filter((_, at) => versions[at] === target)
    .map(([first]) => first!.brokerGroup);
  return {
    state,
    formatVersion,
    targetFormatVersion: target,
    finalizedGroups,
    obstacles,
    replicas,
    witnesses: witnesses.flat(),
  };
}

function obstacleOf(
  kind: 'replica' | 'witness',
  { brokerGroup, nodeId, formatVersionMax }: ReplicaVersions | WitnessVersions,
  target: number,
  refusal?: string,
): string[] {
  const member = `${kind} ${nodeId} of ${brokerGroup}`;
  if (formatVersionMax === null && refusal !== undefined)
    return [`${member} refuses this client: ${refusal}`];
  if (formatVersionMax === null) return [`${member} does not respond: start it, or remove it`];
  if (formatVersionMax >= target) return [];
  return [`${member} reads format versions up to ${formatVersionMax}: upgrade it`];
}
