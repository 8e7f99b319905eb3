import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_RESOURCE, readResource, writeResource } from './shared.js';
import { WireReader, WireWriter } from './wire.js';

/** Numbers of the wire enum TransactionResolution. */
export const transactionResolution = { UNSPECIFIED: 0, COMMIT: 1, ROLLBACK: 2 } as const;

/** Numbers of the wire enum TransactionSource: who asked for the decision. Several SDKs leave it at 0. */
export const transactionSource = { UNSPECIFIED: 0, CLIENT: 1, SERVER_CHECK: 2 } as const;

/** An EndTransactionRequest. */
export interface EndTransactionRequest {
  readonly topic: Resource;
  readonly messageId: string;
  /** From the send response; equal to the message id. */
  readonly transactionId: string;
  /** A {@link transactionResolution}, or an unknown number. */
  readonly resolution: number;
  /** A {@link transactionSource}, or an unknown number. */
  readonly source: number;
  readonly traceContext: string;
}

/** @throws MqError BAD_REQUEST on malformed bytes; the field's code for a text that is not UTF-8 */
export function decodeEndTransactionRequest(frame: Buffer): EndTransactionRequest {
  const reader = new WireReader(frame);
  let topic = NO_RESOURCE;
  let messageId = '';
  let transactionId = '';
  let resolution = 0;
  let source = 0;
  let traceContext = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.EndTransactionRequest.topic) topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.EndTransactionRequest.messageId)
      messageId = reader.text('ILLEGAL_MESSAGE_ID');
    else if (tag === tags.EndTransactionRequest.transactionId)
      transactionId = reader.text('INVALID_TRANSACTION_ID');
    else if (tag === tags.EndTransactionRequest.resolution) resolution = reader.int32();
    else if (tag === tags.EndTransactionRequest.source) source = reader.int32();
    else if (tag === tags.EndTransactionRequest.traceContext) traceContext = reader.text();
    else reader.skip(tag);
  }
  return { topic, messageId, transactionId, resolution, source, traceContext };
}

/** Encodes an EndTransactionRequest. Its response has nothing but a status. */
export function encodeEndTransactionRequest(request: EndTransactionRequest): Buffer {
  const writer = new WireWriter(192);
  writer.text(tags.EndTransactionRequest.traceContext, request.traceContext);
  writer.int(tags.EndTransactionRequest.source, request.source);
  writer.int(tags.EndTransactionRequest.resolution, request.resolution);
  writer.text(tags.EndTransactionRequest.transactionId, request.transactionId);
  writer.text(tags.EndTransactionRequest.messageId, request.messageId);
  writeResource(writer, tags.EndTransactionRequest.topic, request.topic);
  return writer.finish();
}
