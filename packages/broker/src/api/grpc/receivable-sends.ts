/*
 * Refuses a send that its own SDK could never receive, because the response would exceed 4 MiB
 * (ADR 0035). The sends of other clients are accepted, as in RocketMQ: their consumers usually accept
 * larger responses, and `readable-bodies.ts` makes a dead letter for one that does not.
 */

import { MqError } from '@raftmq/base';
import { consumeLimits, grpcSdk, messageType, type DecodedMessage } from '@raftmq/protocol';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { type ApiServices } from '../common/services.js';

const FRAME_BYTES = consumeLimits.receiveFrameSizeBytesMax;
/** For the fields of a delivery, and the properties that a retry and a dead letter get later. */
const ADDED_BYTES_MAX = 4 * 1024;
/** More than the fields of one valid message take in a request. */
const SENT_FIELDS_BYTES_MAX = 64 * 1024;

/** Whether {@link requireReceivable} must see the request. Only the client's replica checks it. */
export function mayExceedFrame(call: ApiCall, request: Buffer): boolean {
  return (
    request.length + ADDED_BYTES_MAX > FRAME_BYTES &&
    call.hops === 0 &&
    grpcSdk.bodyReader(call).frameBytesMax === FRAME_BYTES
  );
}

/** @throws MqError MESSAGE_BODY_TOO_LARGE */
export async function requireReceivable(
  { bodies, settings }: ApiServices,
  call: ApiCall,
  request: Buffer,
  messages: readonly DecodedMessage[],
): Promise<void> {
  // A response encodes the producer's fields as the request does.
  const fieldsBytes = messages.reduce((left, { body }) => left - body.length, request.length);
  const limitBytes = FRAME_BYTES - ADDED_BYTES_MAX - Math.min(fieldsBytes, SENT_FIELDS_BYTES_MAX);
  // A higher limit declares that the consumers accept large responses.
  const mustFit = grpcSdk.failsLargeResponses(call) && settings.maxMessageBytes <= FRAME_BYTES;
  for (const { messageType: type, body, gzip } of messages) {
    if (body.length <= limitBytes) continue;
    if (type === messageType.TRANSACTION)
      throw new MqError(
        'MESSAGE_BODY_TOO_LARGE',
        `the transactional message has a body of ${body.length} bytes, and this SDK cannot receive a transaction check with a body above ${limitBytes}; send a smaller body`,
      );
    if (!mustFit) continue;
    const sizeBytes = gzip
      ? body.length
      : await bodies.smallestSizeBytes(body, grpcSdk.bodyReader(call));
    if (sizeBytes > limitBytes)
      throw new MqError(
        'MESSAGE_BODY_TOO_LARGE',
        `the body has ${body.length} bytes, and this SDK could not receive it: with these properties, its limit is ${limitBytes} bytes, after any compression that it reads; send a smaller body, or raise maxMessageBytes if all consumers accept responses above 4 MiB`,
      );
  }
}
