import { type CancelSignal, type Clock } from '@raftmq/base';
import { hasUnknownOutcome, remotingSdk, requestCode, responseCode } from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';

/** The Go client waits 3 s for the response to a send-back. */
const SEND_BACK_HOLD_MS = 4_000;
/** The Java client waits 5 s for a consumer offset. */
const OFFSET_HOLD_MS = 6_000;
/** The codes of limits and of a missing leader. */
const TEMPORARY: readonly number[] = [responseCode.SYSTEM_BUSY, responseCode.SERVICE_NOT_AVAILABLE];
/** These requests have no body. A larger request is not kept in memory. */
const REQUEST_BYTES_MAX = 4_096;

/** Whether no share may refuse a request. Old Go clients may take even a timeout for "no offset". */
export function isOffsetQuery({ method }: { readonly method: string }): boolean {
  return method === 'QUERY_CONSUMER_OFFSET';
}

/**
 * Holds a failure or refusal until its client has timed out, if the response would make it skip
 * messages. The Go client takes a failed send-back for success. The 4.x Java client takes a failed
 * offset query for "no offset", and starts at the end of the queue.
 * @param signal aborted when the connection closes
 */
export function holdMisreadFailure(
  clock: Pick<Clock, 'setTimer'>,
  request: Frame,
  signal: CancelSignal,
  pending: Promise<FrameContent>,
): Promise<FrameContent> {
  const isQuery = request.code === requestCode.QUERY_CONSUMER_OFFSET;
  const isSendBack = request.code === requestCode.CONSUMER_SEND_MSG_BACK;
  const mayMisread = isQuery || (isSendBack && remotingSdk.ignoresSendBackErrors(request));
  if (!mayMisread || request.sizeBytes > REQUEST_BYTES_MAX) return pending;
  return pending.then((response) => {
    if (response.code === responseCode.SUCCESS || signal.aborted) return response;
    if (isQuery && !TEMPORARY.includes(response.code) && !hasUnknownOutcome(response))
      return response;
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        signal.removeEventListener('abort', end);
        resolve(response);
      };
      const cancel = clock.setTimer(isQuery ? OFFSET_HOLD_MS : SEND_BACK_HOLD_MS, end);
      signal.addEventListener('abort', end);
    });
  });
}
