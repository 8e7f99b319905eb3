import { type ErrorCode, errorTable, isMqError, MqError } from '@raftmq/base';
import { isRpcError, type RpcError, rpcErrorToMqError } from '@raftmq/rpc';
import { decodeReason, type Status, statusCode, statusCodeName } from '@raftmq/protocol';

const codeByStatus = new Map<number, ErrorCode>();
for (const [code, { status }] of Object.entries(errorTable)) {
  if (!codeByStatus.has(status)) codeByStatus.set(status, code as ErrorCode);
}

/** The error code for a status number. Without an exact match, the code of its range is used. */
function errorCodeOf(status: number): ErrorCode {
  // Outside the API for users, servers use this status only for topics.
  if (status === statusCode.NOT_FOUND) return 'TOPIC_NOT_FOUND';
  const exact = codeByStatus.get(status);
  if (exact !== undefined) return exact;
  if (status >= 42900 && status < 43000) return 'TOO_MANY_REQUESTS';
  if (status >= 43100 && status < 43200) return 'MESSAGE_PROPERTIES_TOO_LARGE';
  if (status >= 40100 && status < 40400) return 'FORBIDDEN';
  if (status >= 41300 && status < 41400) return 'PAYLOAD_TOO_LARGE';
  if (status === 40800 || (status >= 50400 && status < 50500)) return 'REQUEST_TIMEOUT';
  if (status >= 40000 && status < 50000) return 'BAD_REQUEST';
  if (status >= 50500 && status < 50600) return 'UNSUPPORTED';
  return 'INTERNAL_ERROR';
}

/**
 * Converts a server's status to an error. A status without a matching code is named in the text.
 */
export function statusToError(status: Status): MqError {
  // HA_NOT_AVAILABLE means that nothing was stored, but here only the slave lacks the message.
  const isUnconfirmed = decodeReason(status).reason === 'slave-not-available';
  const code = isUnconfirmed ? 'REQUEST_TIMEOUT' : errorCodeOf(status.code);
  const exact = errorTable[code].status === status.code;
  const name = statusCodeName(status.code) ?? 'unknown code';
  return new MqError(
    code,
    exact ? status.message : `${status.message} (status ${status.code} ${name})`,
  );
}

/** Whether a status reports success. */
export function isOk(status: Status): boolean {
  return status.code === statusCode.OK;
}

/** Converts any failure of a call to an MqError. */
export function callFailure(error: unknown): MqError {
  if (isMqError(error)) return error;
  if (isRpcError(error)) return rpcErrorToMqError(error);
  return new MqError('INTERNAL_ERROR', 'the client failed in an unexpected way', { cause: error });
}

/** Whether the transport failed, so that failing over to another server may help. */
export function isTransportFailure(error: unknown): error is RpcError {
  return (
    isRpcError(error) &&
    (error.status === 'UNAVAILABLE' ||
      error.status === 'DEADLINE_EXCEEDED' ||
      error.status === 'INTERNAL' ||
      error.status === 'CANCELLED')
  );
}
