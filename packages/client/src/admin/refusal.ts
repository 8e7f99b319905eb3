import { decodeReason } from '@raftmq/protocol';
import { isRpcError, RpcError } from '@raftmq/rpc';

/** A server took part in a TLS handshake, which failed. */
export class HandshakeError extends RpcError {}

/**
 * Whether the failure of a call to one address proves that a server runs there, and that it does
 * not serve this caller: because of its credentials, its permissions or TLS, or because the server
 * cannot check credentials now.
 */
export function isRefusal(error: unknown): error is RpcError {
  if (!isRpcError(error)) return false;
  const { status } = error;
  return (
    status === 'UNAUTHENTICATED' ||
    status === 'PERMISSION_DENIED' ||
    // The TLS policy refuses a connection with this status.
    status === 'FAILED_PRECONDITION' ||
    error instanceof HandshakeError ||
    decodeReason(error).reason === 'users-unknown'
  );
}
