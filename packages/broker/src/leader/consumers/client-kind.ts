import { type ShareUser } from '@raftmq/base';

/**
 * How a client that keeps its own offsets consumes. The SDK chooses the offsets of a push consumer,
 * and the application those of any other client.
 * - `clustering-*` and `broadcasting-*` are remoting consumers. Only the former commit offsets.
 * - `unknown` is a running remoting consumer whose heartbeat has not arrived.
 * - `tool` is any other remoting client, such as `mqadmin`.
 */
export type ClientKind =
  | 'clustering-push'
  | 'clustering-pull'
  | 'broadcasting-push'
  | 'broadcasting-pull'
  | 'grpc-pull'
  | 'unknown'
  | 'tool';

/** The sender of a pull, a commit or an offset query. */
export interface PullClient {
  /** '' until the client's replica has received its heartbeat. */
  readonly clientId: string;
  /** Begins with `host:port` of the client, also for a forwarded request. '' for gRPC. */
  readonly connectionId: string;
  readonly kind: ClientKind;
  /** The user for whose share its cursors count. */
  readonly user?: ShareUser;
}

/**
 * Classifies a remoting client.
 * @param model the message model in its heartbeat; '' without one
 * @param isAutomatic the SDK has sent the request by itself
 * @param commits the request is a pull that commits an offset
 */
export function classify(model: string, isAutomatic: boolean, commits = false): ClientKind {
  if (model === 'BROADCASTING') return isAutomatic ? 'broadcasting-push' : 'broadcasting-pull';
  if (model === 'CLUSTERING' || commits) return isAutomatic ? 'clustering-push' : 'clustering-pull';
  return isAutomatic ? 'unknown' : 'tool';
}

export function isPush(kind: ClientKind): boolean {
  return kind === 'clustering-push' || kind === 'broadcasting-push' || kind === 'unknown';
}

export function isBroadcasting(kind: ClientKind): boolean {
  return kind === 'broadcasting-push' || kind === 'broadcasting-pull';
}

/** Whether the client's heartbeat could tell more. */
export function isAnonymous(kind: ClientKind): boolean {
  return kind === 'unknown' || kind === 'tool';
}

/** Whether two connections come from one IP address. */
export function isSameHost(connectionId: string, otherId: string): boolean {
  const hostOf = (id: string): string => id.slice(0, id.lastIndexOf(':') + 1);
  return hostOf(connectionId) !== '' && hostOf(connectionId) === hostOf(otherId);
}

export function grpcClient(clientId: string, user: ShareUser = null): PullClient {
  return { clientId, connectionId: '', user, kind: 'grpc-pull' };
}
