import { rpcStatus } from '../status.js';
import { decodeGrpcMessage, isGrpcType } from '../http2/grpc-text.js';
import { contentLengthOf, fieldKind, type HeaderField } from '../http2/hpack/header-field.js';
import { encodingOf, type MessageEncoding } from '../http2/message-encoding.js';

/** The parsed headers of a response. All responses share this object, so read it immediately. */
export const responseHead = {
  /** 0 = absent. */
  httpStatus: 0,
  isGrpc: false,
  /** undefined = an unsupported compression. */
  encoding: null as MessageEncoding | null | undefined,
  /** The gRPC status; -1 = absent. */
  status: -1,
  details: '',
  /** -1 = absent. */
  contentLength: -1,
};

const HTTP_STATUS = /^[1-9][0-9]{2}$/;
const STATUS_NUMBER = /^[0-9]{1,9}$/;

/**
 * Parses the headers or trailers of a response into {@link responseHead}.
 *
 * @returns false if they violate HTTP/2 (RFC 9113, 8.2 and 8.3)
 */
export function readResponseHead(fields: readonly HeaderField[], trailers: boolean): boolean {
  responseHead.httpStatus = 0;
  responseHead.isGrpc = false;
  responseHead.encoding = null;
  responseHead.status = -1;
  responseHead.details = '';
  responseHead.contentLength = -1;
  for (let i = 0; i < fields.length; i++) {
    const { kind, value } = fields[i]!;
    switch (kind) {
      case fieldKind.STATUS:
        // `:status` must come first, and is the only pseudo-header of a response.
        if (i > 0 || trailers) return false;
        responseHead.httpStatus = Number(value);
        if (!HTTP_STATUS.test(value)) return false;
        break;
      case fieldKind.METHOD:
      case fieldKind.SCHEME:
      case fieldKind.PATH:
      case fieldKind.AUTHORITY:
      case fieldKind.FORBIDDEN:
        return false;
      case fieldKind.CONTENT_TYPE:
        responseHead.isGrpc = isGrpcType(value);
        break;
      case fieldKind.CONTENT_LENGTH:
        responseHead.contentLength = contentLengthOf(value);
        if (responseHead.contentLength < 0) return false;
        break;
      case fieldKind.GRPC_ENCODING:
        responseHead.encoding = encodingOf(value);
        break;
      case fieldKind.GRPC_STATUS:
        responseHead.status = STATUS_NUMBER.test(value) ? Number(value) : rpcStatus.UNKNOWN;
        break;
      case fieldKind.GRPC_MESSAGE:
        responseHead.details = decodeGrpcMessage(value);
        break;
      default:
        break;
    }
  }
  return trailers || responseHead.httpStatus > 0;
}

/** The gRPC status for an HTTP response that has none, according to gRPC's mapping table. */
export function statusOfHttp(httpStatus: number): number {
  switch (httpStatus) {
    case 400:
      return rpcStatus.INTERNAL;
    case 401:
      return rpcStatus.UNAUTHENTICATED;
    case 403:
      return rpcStatus.PERMISSION_DENIED;
    case 404:
      return rpcStatus.UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
      return rpcStatus.UNAVAILABLE;
    default:
      return rpcStatus.UNKNOWN;
  }
}
