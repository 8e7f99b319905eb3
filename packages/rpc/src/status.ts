import { errorTable, MqError, type ErrorCode } from '@raftmq/base';

/** The gRPC status codes. */
export const rpcStatus = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;

export type RpcStatus = keyof typeof rpcStatus;

const nameOf = new Map<number, RpcStatus>(
  Object.entries(rpcStatus).map(([name, code]) => [code, name as RpcStatus]),
);

/** The name of a status number; UNKNOWN for numbers that gRPC does not define. */
export function rpcStatusName(code: number): RpcStatus {
  return nameOf.get(code) ?? 'UNKNOWN';
}

/**
 * A call that ended with a status other than OK. A handler may throw an RpcError to choose the
 * status, and a channel rejects with one. Branch on `status`, never on `instanceof`.
 */
export class RpcError extends Error {
  override readonly name = 'RpcError';
  readonly status: RpcStatus;
  /**
   * True if the server certainly did not start the call, so that a retry is safe: the call was
   * never sent, or the server refused the stream. Otherwise the outcome of a transport failure is
   * unknown.
   */
  readonly neverBegun: boolean;

  constructor(
    status: RpcStatus,
    message: string,
    options: ErrorOptions & { readonly neverBegun?: boolean } = {},
  ) {
    super(message, options);
    this.status = status;
    this.neverBegun = options.neverBegun ?? false;
  }
}

/** Whether `error` is an RpcError (of any copy of this module). */
export function isRpcError(error: unknown): error is RpcError {
  return (
    typeof error === 'object' && error !== null && (error as { name?: unknown }).name === 'RpcError'
  );
}

/** The default MqError code for each gRPC status. */
const mqErrorCodes: Readonly<Record<RpcStatus, ErrorCode>> = {
  OK: 'INTERNAL_ERROR',
  CANCELLED: 'REQUEST_TIMEOUT',
  UNKNOWN: 'INTERNAL_ERROR',
  INVALID_ARGUMENT: 'BAD_REQUEST',
  DEADLINE_EXCEEDED: 'REQUEST_TIMEOUT',
  NOT_FOUND: 'BAD_REQUEST',
  ALREADY_EXISTS: 'PRECONDITION_FAILED',
  PERMISSION_DENIED: 'UNAUTHORIZED',
  RESOURCE_EXHAUSTED: 'TOO_MANY_REQUESTS',
  FAILED_PRECONDITION: 'PRECONDITION_FAILED',
  ABORTED: 'PRECONDITION_FAILED',
  OUT_OF_RANGE: 'BAD_REQUEST',
  UNIMPLEMENTED: 'NOT_IMPLEMENTED',
  INTERNAL: 'INTERNAL_ERROR',
  UNAVAILABLE: 'HA_NOT_AVAILABLE',
  DATA_LOSS: 'INTERNAL_ERROR',
  UNAUTHENTICATED: 'UNAUTHORIZED',
};

/**
 * Converts an RpcError to an MqError, for example UNAVAILABLE to HA_NOT_AVAILABLE. The text of a failed
 * connection has its address, so a broker does not forward it to its own clients.
 */
export function rpcErrorToMqError(error: RpcError): MqError {
  const code = mqErrorCodes[error.status];
  const isOfConnection = code === 'HA_NOT_AVAILABLE' || code === 'REQUEST_TIMEOUT';
  const clientMessage = `${errorTable[code].summary}; try again`;
  return new MqError(code, error.message, {
    cause: error,
    isTransient: code === 'TOO_MANY_REQUESTS',
    ...(isOfConnection && { clientMessage }),
  });
}

const mqErrorStatuses: Partial<Record<ErrorCode, RpcStatus>> = {
  BAD_REQUEST: 'INVALID_ARGUMENT',
  UNAUTHORIZED: 'UNAUTHENTICATED',
  FORBIDDEN: 'PERMISSION_DENIED',
  TOPIC_NOT_FOUND: 'NOT_FOUND',
  CONSUMER_GROUP_NOT_FOUND: 'NOT_FOUND',
  MESSAGE_NOT_FOUND: 'NOT_FOUND',
  TOO_MANY_REQUESTS: 'RESOURCE_EXHAUSTED',
  PAYLOAD_TOO_LARGE: 'RESOURCE_EXHAUSTED',
  PRECONDITION_FAILED: 'FAILED_PRECONDITION',
  HA_NOT_AVAILABLE: 'UNAVAILABLE',
  REQUEST_TIMEOUT: 'DEADLINE_EXCEEDED',
  NOT_IMPLEMENTED: 'UNIMPLEMENTED',
  UNSUPPORTED: 'UNIMPLEMENTED',
  VERSION_UNSUPPORTED: 'FAILED_PRECONDITION',
  DISK_FULL: 'RESOURCE_EXHAUSTED',
  NOT_ENOUGH_REPLICAS: 'RESOURCE_EXHAUSTED',
};

/** The gRPC status of an MqError, for services whose responses have no status field. */
export function defaultErrorStatus(error: MqError): RpcStatus {
  return mqErrorStatuses[error.code] ?? (error.status < 50000 ? 'INVALID_ARGUMENT' : 'INTERNAL');
}

/** Whether an error is a failed assertion, which must reach the top level and stop the process. */
export function isAssertionFailure(error: unknown): boolean {
  return (
    typeof error === 'object' &&
    error !== null &&
    (error as { name?: unknown }).name === 'AssertionFailure'
  );
}

const DETAILS_BYTES_MAX = 1024;

/**
 * Makes a status text safe to send in a header: well-formed (a lone surrogate would make the
 * encoder throw) and at most 1 KiB.
 */
export function statusDetails(text: string): string {
  const bytes = Buffer.from(text, 'utf8');
  if (bytes.length <= DETAILS_BYTES_MAX) return bytes.toString('utf8');
  return bytes.toString('utf8', 0, DETAILS_BYTES_MAX) + '…';
}
