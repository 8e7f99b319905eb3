import { type Member, type RaftStatus } from '@raftmq/raft';

/** A follower whose last response is this much older than that of another follower is not up. */
const SILENT_MS = 1_000;

/**
 * The followers that are up and have caught up, including learners and slaves. Only a leader has any.
 * @param maxLagEntries how far a follower may be behind the commit index
 */
export function currentFollowers(
  {
    peers,
    peersConnected,
    members,
    commitIndex,
  }: Pick<RaftStatus, 'peers' | 'peersConnected' | 'members' | 'commitIndex'>,
  maxLagEntries: number,
): readonly Member[] {
  const newestMs = Math.max(...peers.map(({ contactMs }) => contactMs));
  return peers
    .filter(({ id, contactMs }) => peersConnected.includes(id) && newestMs - contactMs < SILENT_MS)
    .filter(({ state, recovery }) => state === 'replicate' && recovery === 'none')
    .filter(({ matchIndex }) => matchIndex >= commitIndex - maxLagEntries)
    .flatMap(({ id }) => members.find((member) => member.id === id) ?? []);
}
