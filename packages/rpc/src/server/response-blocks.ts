import { ACCEPTED_ENCODINGS } from '../http2/message-encoding.js';
import { encodeGrpcMessage } from '../http2/grpc-text.js';
import { indexedField, literalField, staticName } from '../http2/hpack/encoder.js';
import { rpcStatus } from '../status.js';

/* Response header blocks. None uses the HPACK dynamic table, so all connections share them. */

const STATUS_200 = indexedField(staticName.STATUS);
const GRPC_CONTENT = literalField(staticName.CONTENT_TYPE, 'application/grpc');

/** The headers before the messages. */
export const RESPONSE_START = Buffer.concat([STATUS_200, GRPC_CONTENT]);
/** The trailers of a successful call. */
export const RESPONSE_OK = literalField('grpc-status', '0');

/** The trailers of a failed call. */
export function failedTrailers(code: number, details: string): Buffer {
  const status = literalField('grpc-status', String(code));
  if (details === '') return status;
  return Buffer.concat([status, literalField('grpc-message', encodeGrpcMessage(details))]);
}

/** The trailers-only response of a call that failed before its first message. */
export function failedResponse(code: number, details: string): Buffer {
  return Buffer.concat([RESPONSE_START, failedTrailers(code, details)]);
}

/** The complete responses to requests that are not gRPC or have invalid gRPC headers. */
export const refusals = {
  method: Buffer.concat([literalField(staticName.STATUS, '405'), literalField('allow', 'POST')]),
  'content-type': literalField(staticName.STATUS, '415'),
  timeout: failedResponse(rpcStatus.INTERNAL, 'grpc-timeout is not a number with a unit'),
  encoding: Buffer.concat([
    failedResponse(rpcStatus.UNIMPLEMENTED, 'the grpc-encoding of the request is not supported'),
    literalField('grpc-accept-encoding', ACCEPTED_ENCODINGS),
  ]),
} as const;

/** The status text for a client that has too many unread responses. */
export const SLOW_READER_DETAILS = 'too many unread responses on this connection; read them first';
