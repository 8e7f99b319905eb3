import { MqError } from '@raftmq/base';
import { type Proposer } from './proposals.js';

/**
 * Requires the second copy of all committed entries, on a synchronous master and with
 * `minInSyncReplicas` 2. Call it also for a repeated request, whose original may not be confirmed.
 * @param change names the request in the error
 * @throws MqError with `code` if the slave does not confirm; the request is safe to repeat
 */
export async function requireSlave(
  replication: Pick<Proposer, 'awaitSlave'>,
  change: string,
  code: MqError['code'] = 'REQUEST_TIMEOUT',
): Promise<void> {
  const outcome = (await replication.awaitSlave?.()) ?? 'stored';
  if (outcome === 'stored') return;
  const cause =
    outcome === 'timeout' ? 'did not confirm it within slaveTimeoutMs' : 'is not available';
  throw new MqError(
    code,
    `one replica has stored the ${change}, but the other ${cause}, so it can still be lost; repeat the request, and see "raftmq raft status"`,
  );
}
