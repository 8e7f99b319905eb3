import { type ClientConnection } from '@raftmq/rpc';
import { type DeliveredMessage } from '../../messaging.js';
import { abandonDelivery } from './readable-bodies.js';
import { type ApiServices } from './services.js';

/**
 * The leased messages, if the replica that has forwarded the poll is still alive. Otherwise they are
 * released, which does not count as an attempt.
 *
 * A forwarded long poll outlives a replica that freezes or loses its host. After the response is
 * written, the leader cannot tell whether the client has it, so its messages would stay invisible
 * for their whole lease. Before that, a release can cause no duplicate.
 *
 * @param forwarder the connection of that replica; none if the client is connected to this one
 * @returns a promise only if that connection has been idle
 */
export function forwardableDeliveries(
  services: ApiServices,
  forwarder: ClientConnection | null | undefined,
  source: { readonly group: string; readonly topic: string },
  leased: readonly DeliveredMessage[],
): readonly DeliveredMessage[] | Promise<readonly DeliveredMessage[]> {
  const check = leased.length === 0 || (forwarder?.isPeerAlive?.() ?? true);
  if (check === true) return leased;
  return check.then((isAlive) => {
    if (isAlive) return leased;
    services.probe.counts.receiveForwarderSilent++;
    for (const { receiptHandle } of leased)
      abandonDelivery(services, source, receiptHandle, undefined);
    return [];
  });
}
