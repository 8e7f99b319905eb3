import { errorText } from '@raftmq/base';
import { type Status, statusCode } from '@raftmq/protocol';
import { type MessageView } from './message-view.js';

/**
 * Runs a listener on a message for `raftmq message verify`. The message is not acknowledged, and
 * only the operator sees the result. Never rejects.
 * @param fifo whether the group consumes in order, which an extra message would violate
 */
export async function verifyMessage(
  message: MessageView,
  fifo: boolean,
  listener: (messages: readonly MessageView[]) => Promise<void> | void,
): Promise<Status> {
  if (fifo) return { code: statusCode.VERIFY_FIFO_MESSAGE_UNSUPPORTED, message: '' };
  if (message.corrupted)
    return { code: statusCode.MESSAGE_CORRUPTED, message: 'the body does not match its checksum' };
  try {
    await listener([message]);
    return { code: statusCode.OK, message: '' };
  } catch (error) {
    return { code: statusCode.FAILED_TO_CONSUME_MESSAGE, message: errorText(error) };
  }
}
