import { type ErrorCode, isMqError } from '@raftmq/base';

/** The body of every response whose status is 400 or above. */
export interface ApiError {
  readonly error: {
    /** A stable identifier: an error code of the cluster or of the console. */
    readonly code: string;
    /** What failed, and what to do. */
    readonly message: string;
    /** Whether the same request may succeed later. */
    readonly retryable: boolean;
  };
}

/** A failure that the console detects itself. Failures of the cluster are `MqError`s. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, message: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

/** Other codes have the first three digits of their RocketMQ status. */
const STATUS_BY_CODE: Partial<Record<ErrorCode, number>> = {
  PRECONDITION_FAILED: 409,
  RECALL_FAILED: 409,
  MESSAGE_PROPERTIES_TOO_LARGE: 413,
  INTERNAL_ERROR: 502,
  HA_NOT_AVAILABLE: 503,
  NOT_ENOUGH_REPLICAS: 503,
  DISK_FULL: 507,
  UNSUPPORTED: 501,
  VERSION_UNSUPPORTED: 501,
};

/** Returns the response for an expected failure, or null for a bug. */
export function responseFor(error: unknown): { status: number; body: ApiError } | null {
  if (error instanceof HttpError) {
    const { status, code, message } = error;
    return { status, body: { error: { code, message, retryable: status === 429 } } };
  }
  if (!isMqError(error)) return null;
  const { code, message, retryable } = error;
  const status = STATUS_BY_CODE[code] ?? Math.floor(error.status / 100);
  return { status, body: { error: { code, message, retryable } } };
}
