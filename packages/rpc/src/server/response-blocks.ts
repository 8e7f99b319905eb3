import { ACCEPTED_ENCODINGS } from '../http2/message-encoding.js';
import { encodeGrpcMessage } from '../http2/grpc-text.js';
import { indexedField, literalField, staticName } from '../http2/hpack/encoder.js';
import { rpcStatus } from '../status.js';

/* Header blocks of answers. None of them uses the peer's table, so they are the same on every connection. */

const STATUS_200 = indexedField(staticName.STATUS);
const GRPC_CONTENT = literalField(staticName.CONTENT_TYPE, 'application/grpc');

/** In front of messages. */
export const RESPONSE_START = Buffer.concat([STATUS_200, GRPC_CONTENT]);
/** Behind messages, when all went well. */
export const RESPONSE_OK = literalField('grpc-status', '0');

/** Behind messages, when the call failed. */
export function failedTrailers(code: number, details: string): Buffer {
  const status = literalField('grpc-status', String(code));
  if (details === '') return status;
  return Buffer.concat([status, literalField('grpc-message', encodeGrpcMessage(details))]);
}

/** The whole answer of a call that failed before its first message. */
export function failedResponse(code: number, details: string): Buffer {
  return Buffer.concat([RESPONSE_START, failedTrailers(code, details)]);
}

/** The whole answers to requests that are not gRPC, or ask for what cannot be. */
export const refusals = {
  method: Buffer.concat([literalField(staticName.STATUS, '405'), literalField('allow', 'POST')]),
  'content-type': literalField(staticName.STATUS, '415'),
  timeout: failedResponse(rpcStatus.INTERNAL, 'grpc-timeout is no number with a unit'),
  encoding: Buffer.concat([
    failedResponse(rpcStatus.UNIMPLEMENTED, 'the grpc-encoding of the request is not known here'),
    literalField('grpc-accept-encoding', ACCEPTED_ENCODINGS),
  ]),
} as const;

/** Why a client that does not read its answers gets no others. */
export const CLOGGED = 'too many answers wait on this connection; read them first';
