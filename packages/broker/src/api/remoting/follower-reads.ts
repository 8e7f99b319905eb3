/*
 * Decides when a replica other than the leader reads messages for a remoting consumer.
 *
 * - With `slaveReadEnable`, the leader sends a consumer that is far behind to a follower. The
 *   follower reads its own disk, and forwards the pull with a summary of what it read. The leader
 *   still checks every pull, so offset resets, pauses, order and quotas apply unchanged.
 * - A slave whose master is down serves pulls and offsets by itself.
 */

import { followerBrokerId } from '@raftmq/protocol';
import { currentFollowers } from '../../cluster/peers/current-followers.js';
import { optionsOf } from '../../leader/metadata/options.js';
import { type GroupQueue } from '../../messaging.js';
import { type RemotingServices } from './call.js';

/** Whether a follower should read the message at this offset. */
export function isFarBehind(
  { settings, stored }: RemotingServices,
  { topic, queueId }: Omit<GroupQueue, 'group'>,
  offset: number,
): boolean {
  if (!settings.slaveReadEnable || offset < 0) return false;
  return stored.bytesBehind(topic, queueId, offset) > settings.slaveReadLagBytes;
}

/** The broker id at which the consumer should pull from `offset`; 0 is the leader. */
export function suggestedBrokerId(
  services: RemotingServices,
  queue: GroupQueue,
  offset: number,
): number {
  if (!isFarBehind(services, queue, offset)) return 0;
  const options = optionsOf(services.messaging.cluster.table, 'options/group', queue.group);
  const preferredId = options.whichBrokerWhenConsumeSlowly;
  if (preferredId === 0) return 0;
  const ids = currentFollowers(services.raftStatus(), services.settings.maxReadyLagEntries)
    .filter(({ voter, slave }) => voter || slave !== undefined)
    .map(({ id, slave }) => followerBrokerId(id, slave !== undefined));
  if (preferredId > 1 && ids.includes(preferredId)) return preferredId;
  // A queue stays at one follower, whose page cache then reads ahead.
  return ids[queue.queueId % ids.length] ?? 0;
}
