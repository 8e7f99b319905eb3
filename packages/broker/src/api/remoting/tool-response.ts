import { MqError, Slicer } from '@raftmq/base';
import { longResponse, type TextPieces } from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { type Call, type RemotingServices } from './call.js';

/** One for each broker. */
const slicers = new WeakMap<RemotingServices, Slicer>();

/**
 * Writes a long response in slices; see `longResponse`.
 * @param source whose data the pieces read: the leader's tables, or this replica's own
 */
export function toolResponse(
  services: RemotingServices,
  { signal }: Call,
  pieces: TextPieces,
  source: 'leader' | 'replica' = 'leader',
): Promise<FrameContent> {
  if (!slicers.has(services)) slicers.set(services, new Slicer(services.clock));
  return longResponse(slicers.get(services)!, pieces, () => {
    if (signal.aborted) throw new MqError('REQUEST_TIMEOUT', 'the client has disconnected');
    if (source === 'leader' && !services.messaging.role.writable)
      throw new MqError('HA_NOT_AVAILABLE', 'the leader changed during the request; try again');
  });
}
