import { MqError } from '@raftmq/base';
import { newestReport, nodeIdAt, positionOf, type MembershipReport } from '@raftmq/protocol';
import { hasWitnesses, peerOf, type Release, type Reports } from './release.js';

/** The replicas to add to or remove from one broker group, as `raftmq raft` takes them. */
export interface ReplicaChange {
  readonly brokerGroup: string;
  readonly replicas: readonly string[];
}

/** What must leave the cluster before Kubernetes deletes its pods. */
export interface Removals {
  readonly replicas: readonly ReplicaChange[];
  readonly brokerGroups: readonly string[];
}

/**
 * Plans the removals for a release.
 * @throws MqError PRECONDITION_FAILED with the steps to take, if the change is not possible now
 */
export function planRemovals(release: Release, reports: Reports): Removals {
  const known = new Set(
    [...reports.values()].flatMap((all) => newestReport(all)?.brokerGroups ?? []),
  );
  const leaving = [...known].filter((name) => !release.brokerGroups.includes(name));
  const problems = leaving.length === 0 ? [] : decommissionProblems(release, reports, known);
  const replicas = release.brokerGroups.flatMap((brokerGroup) => {
    const all = reports.get(brokerGroup) ?? [];
    const problem = replicasProblem(release, all);
    if (problem !== null) problems.push(`broker group ${brokerGroup} ${problem}`);
    const ids = surplusOf(release, newestReport(all));
    return ids.length === 0 ? [] : [{ brokerGroup, replicas: ids.map(String) }];
  });
  if (problems.length > 0)
    throw new MqError('PRECONDITION_FAILED', `nothing was changed: ${problems.join('. Also, ')}`);
  return { replicas, brokerGroups: leaving };
}

/** Learners come first, because a group with a learner cannot remove a voter. */
function surplusOf(release: Release, group: MembershipReport | undefined): readonly number[] {
  return (group?.members ?? [])
    .filter(({ id }) => positionOf(id) >= release.replicas)
    .sort((a, b) => Number(a.voter) - Number(b.voter) || b.id - a.id)
    .map(({ id }) => id);
}

function hasLeader(reports: readonly MembershipReport[] = []): boolean {
  return reports.some(({ nodeId, leaderId }) => nodeId === leaderId);
}

function decommissionProblems(
  release: Release,
  reports: Reports,
  known: ReadonlySet<string>,
): string[] {
  if (!release.brokerGroups.some((name) => known.has(name)))
    return [
      'no existing broker group would remain: add the new broker groups in one upgrade, and remove the old ones in the next',
    ];
  return [...known]
    .filter((name) => !hasLeader(reports.get(name)))
    .map(
      (name) =>
        `a decommission needs all broker groups, and ${name} has no leader: start its pods, or if it is permanently lost, run "raftmq cluster forget ${name}"`,
    );
}

function replicasProblem(release: Release, reports: readonly MembershipReport[]): string | null {
  const { replicas } = release;
  const group = newestReport(reports);
  if (group === undefined) {
    const founders = reports.find(({ members }) => members.length > 0)?.members.length ?? replicas;
    return founders === replicas
      ? null
      : `waits for its ${founders} initial replicas, so it cannot change to ${replicas}: get its pods running first (for example with spread=preferred), or uninstall the release and delete its volume claims`;
  }
  if (hasWitnesses(release) ? surplusOf(release, group).length > 0 : group.witness !== undefined)
    return `was installed ${group.witness === undefined ? 'without' : 'with'} a witness, and the chart cannot change that: keep witness.enabled and broker.replicas, or install a new release and mirror this one into it`;
  for (let position = 0; position < replicas; position++) {
    if (nodeIdAt(position, group.removed) === null)
      return `has used all node ids for pod ${position}: add a new broker group, and remove this one`;
  }
  if (surplusOf(release, group).length === 0) return null;
  const remaining = reports.filter(
    ({ nodeId, participates }) =>
      participates &&
      positionOf(nodeId) < replicas &&
      group.members.some(({ id, voter }) => voter && id === nodeId),
  );
  if (hasLeader(reports) && remaining.length > replicas / 2) return null;
  return `needs a leader and a majority of its first ${replicas} pods before it can shrink, and ${remaining.length} of them run: get these pods ready, then repeat the command`;
}

/** The replicas that can be added now, and what the release still waits for. */
export function planAdditions(
  release: Release,
  reports: Reports,
): { readonly additions: readonly ReplicaChange[]; readonly awaited: readonly string[] } {
  const additions: ReplicaChange[] = [];
  const awaited: string[] = [];
  for (const brokerGroup of release.brokerGroups) {
    const all = reports.get(brokerGroup) ?? [];
    const group = newestReport(all);
    if (group === undefined || !hasLeader(all)) {
      awaited.push(`a leader of ${brokerGroup}`);
      continue;
    }
    if (hasWitnesses(release) && group.witness?.voter !== true)
      awaited.push(
        `the pod ${release.name}-${brokerGroup}-witness-0, with a node ID that ${brokerGroup} has not used (witness.nodeIds)`,
      );
    for (let position = 0; position < release.replicas; position++) {
      if (group.members.some(({ id, voter }) => voter && positionOf(id) === position)) continue;
      const pod = all.find(
        ({ nodeId }) => positionOf(nodeId) === position && !group.removed.includes(nodeId),
      );
      if (pod === undefined) awaited.push(`the pod ${release.name}-${brokerGroup}-${position}`);
      else
        additions.push({
          brokerGroup,
          replicas: [peerOf(release, brokerGroup, position, pod.nodeId)],
        });
    }
  }
  return { additions, awaited };
}
