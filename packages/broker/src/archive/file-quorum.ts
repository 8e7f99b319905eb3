import { type ArchiveFileInfo, type PositionRange } from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { overlaps } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';

/** The responses of the other replicas, so that one pass asks each of them once. */
export type PeerGaps = Map<NodeId, Promise<readonly PositionRange[] | null>>;

/**
 * Resolves as soon as a majority of the voters has confirmed files that this replica has. Until then,
 * a replica that needs a snapshot could find no intact copy of them. A sole copy needs no
 * confirmation: no other replica can lead until it has caught up from this one.
 * @param asksToFetch whether damage in the log keeps followers from learning of the files
 */
export function majorityHas(
  { driver, peers }: SyncContext,
  responses: PeerGaps,
  files: readonly ArchiveFileInfo[],
  asksToFetch: boolean,
): Promise<boolean> {
  const { id: ownId, members, peersConnected, oneCopy } = driver.status();
  if (oneCopy === 'in-use') return Promise.resolve(true);
  const voters = members.filter(({ voter }) => voter).map(({ id }) => id);
  const has = async (id: NodeId): Promise<boolean> => {
    if (!responses.has(id)) responses.set(id, peers.gaps(id, true));
    const gaps = await responses.get(id)!;
    if (gaps === null) return false;
    if (!files.some((file) => overlaps(gaps, file))) return true;
    return asksToFetch && (await peers.hold(id, files)) === true;
  };
  let count = 0;
  return new Promise((resolve, reject) => {
    const asked = voters.map(async (id) => {
      const holds = id === ownId || (peersConnected.includes(id) && (await has(id)));
      if (holds && ++count > voters.length / 2) resolve(true);
    });
    Promise.all(asked).then(() => resolve(false), reject);
  });
}
