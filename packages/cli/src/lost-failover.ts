import { type RaftGroupStatus } from '@raftmq/client';

/**
 * What a broker group loses if these members are removed in this order, for `confirm`.
 * @returns one line if it survives the failure of any member now, and does not after some step;
 *   otherwise none
 */
export function lostFailover(status: RaftGroupStatus, removedIds: readonly number[]): string[] {
  const { group, replicas, witness } = status;
  let voters = replicas
    .filter(({ learner, pairRole }) => learner !== true && pairRole !== 'slave')
    .map(({ id, up, connected }) => ({ id, runs: up || connected === true }));
  if (witness !== undefined) voters.push({ id: witness.id, runs: witness.state !== 'down' });
  const runningIds = (): number[] => voters.filter(({ runs }) => runs).map(({ id }) => id);
  const survivesFailure = (): boolean => runningIds().length - 1 > voters.length / 2;
  // The leader refuses to remove a replica before the witness.
  if (!survivesFailure() || (witness !== undefined && removedIds[0] !== witness.id)) return [];
  for (const removedId of removedIds) {
    voters = voters.filter(({ id }) => id !== removedId);
    if (!survivesFailure())
      return [
        `automatic failover: without member ${removedId}, ${group} stops if any one of the members ${runningIds().join(', ')} fails, until another member votes. Start the next replica or witness first, and run "raftmq raft add" right after this command`,
      ];
  }
  return [];
}
