import { type CancelSignal, type Clock } from '@raftmq/base';
import { remotingSdk, requestCode, responseCode } from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';

/** The Go client waits 3 s for the response to a send-back. */
const HOLD_MS = 4_000;
/** A send-back has no body. A larger request is not kept in memory. */
const REQUEST_BYTES_MAX = 4_096;

/**
 * Holds the failure or refusal of a send-back until its client has timed out, if the client would
 * take the response for success and commit the offset of a message that has no copy.
 * @param signal aborted when the connection closes
 */
export function holdFailedSendBack(
  clock: Pick<Clock, 'setTimer'>,
  request: Frame,
  signal: CancelSignal,
  pending: Promise<FrameContent>,
): Promise<FrameContent> {
  if (request.code !== requestCode.CONSUMER_SEND_MSG_BACK) return pending;
  if (!remotingSdk.ignoresSendBackErrors(request) || request.sizeBytes > REQUEST_BYTES_MAX)
    return pending;
  return pending.then((response) => {
    if (response.code === responseCode.SUCCESS || signal.aborted) return response;
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        signal.removeEventListener('abort', end);
        resolve(response);
      };
      const cancel = clock.setTimer(HOLD_MS, end);
      signal.addEventListener('abort', end);
    });
  });
}
