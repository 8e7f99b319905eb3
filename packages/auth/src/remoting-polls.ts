/* Ends the remoting long polls of a user who loses access, at the client's replica and the leader. */

import { Cancellation, type CancelSignal } from '@raftmq/base';
import { failureResponse, requestCode } from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { type Caller } from './caller.js';
import { REMOTING_PERMISSIONS } from './remoting-permissions.js';

/** The requests that wait for messages, also as the 16 bits of a compact header. */
const POLL_CODES: ReadonlySet<number> = new Set(
  [requestCode.PULL_MESSAGE, requestCode.LITE_PULL_MESSAGE, requestCode.POP_MESSAGE].flatMap(
    (code) => [code, code & 0xffff],
  ),
);

/** Whether the broker may hold a request until messages arrive. */
export function isPoll({ code }: Frame): boolean {
  return POLL_CODES.has(code);
}

/** Whether a request has to be served with {@link serveWatchedPoll}. */
export function isWatchedPoll(request: Frame, caller: Caller): boolean {
  return isPoll(request) && caller.isChecked;
}

/**
 * Serves a long poll, and responds with a refusal as soon as its permission is revoked.
 *
 * @param serve gets a signal that is aborted then, or together with `ended`
 */
export function serveWatchedPoll(
  request: Frame,
  caller: Caller,
  ended: CancelSignal,
  serve: (signal: CancelSignal) => Promise<FrameContent>,
): Promise<FrameContent> {
  const signal = new Cancellation();
  const abort = (): void => signal.abort();
  if (ended.aborted) abort();
  ended.addEventListener('abort', abort);
  return new Promise((resolve, reject) => {
    const stop = caller.watch(REMOTING_PERMISSIONS.PULL_MESSAGE(request), (error) => {
      resolve(failureResponse(error));
      abort();
    });
    void serve(signal)
      .then(resolve, reject)
      .then(() => {
        stop();
        ended.removeEventListener('abort', abort);
      });
  });
}
