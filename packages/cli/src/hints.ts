import { errorText, type MqError } from '@raftmq/base';
import { decodeReason } from '@raftmq/protocol';
import { isRpcError } from '@raftmq/rpc';
import { type ParsedOptions } from './command.js';

const TLS_OPTIONS = ['tls', 'tls-ca', 'tls-cert', 'tls-server-name', 'insecure'];

/** Returns a hint for a common setup mistake, or null. */
export function hintFor(error: MqError, options: ParsedOptions | null): string | null {
  if (error.code === 'NOT_IMPLEMENTED')
    return 'Use --endpoints for the gRPC addresses of brokers, and --namesrv for NameServers.';
  // A failed TLS handshake names its own remedy.
  const usesTls = TLS_OPTIONS.some((name) => options?.has(name));
  for (let cause: unknown = error; cause; cause = (cause as Error).cause) {
    const isAnonymous = decodeReason({ message: errorText(cause) }).reason === 'no-credentials';
    if (isAnonymous && options?.isFlag('cluster-secret-file') !== true)
      return 'Set RAFTMQ_USER and RAFTMQ_PASSWORD, or save a user with "raftmq context set".';
    if (isRpcError(cause) && cause.status === 'UNAVAILABLE' && cause.neverBegun && !usesTls)
      return '`raftmq dev` starts a local cluster. To reach another cluster, use --namesrv or --endpoints.';
  }
  return null;
}
