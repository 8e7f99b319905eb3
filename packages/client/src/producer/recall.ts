import { MqError } from '@raftmq/base';
import {
  decodeRecallMessageResponse,
  encodeRecallMessageRequest,
  statusCode,
} from '@raftmq/protocol';
import { type ClientCore } from '../client-core.js';
import { messagingPath } from '../messaging-rpc.js';
import { isOk, statusToError } from '../status-error.js';

/**
 * Cancels a delayed message. Any broker of the topic accepts the call.
 * @returns the message ID
 * @throws MqError RECALL_FAILED if the handle is invalid or the message was delivered
 */
export async function recallMessage(
  core: ClientCore,
  topic: string,
  recallHandle: string,
): Promise<string> {
  if (recallHandle === '') {
    throw new MqError(
      'RECALL_FAILED',
      'the recall handle is empty: only a delayed message has one',
    );
  }
  const route = await core.routes.get(topic);
  const addresses = [...new Set(route.writable.flatMap((broker) => broker.addresses))];
  const request = encodeRecallMessageRequest({ topic: core.resource(topic), recallHandle });
  const response = await core.rpc.unary(addresses, messagingPath.recallMessage, request);
  const { status, messageId } = decodeRecallMessageResponse(response);
  if (isOk(status)) return messageId;
  if (status.code === statusCode.INTERNAL_SERVER_ERROR) {
    throw new MqError('RECALL_FAILED', status.message);
  }
  throw statusToError(status);
}
