import { type MqError, type ShareUser } from '@raftmq/base';
import { type CallContext, type ClientConnection, type Frame } from '@raftmq/rpc';
import { BROKER_IDENTITY } from './identity.js';
import { type Permission } from './permission.js';

/** The APIs that a broker or a NameServer serves. */
export type ApiName = 'grpc' | 'remoting' | 'admin' | 'peer' | 'raft' | 'namesrv' | 'health';

/**
 * Who made a request. When a broker has forwarded the request, this is still the client. The
 * `Authorizer` has already checked the permissions that the request names; handlers use `may` and
 * `require` for the objects that they find themselves.
 */
export interface Caller {
  /** The authenticated user; null if access control is off, or no user was authenticated. */
  readonly userName: string | null;
  /** The caller was authenticated as a Super user. Always false if access control is off. */
  readonly isSuper: boolean;
  /** Access control is enforced for this caller. */
  readonly isChecked: boolean;
  /** `host:port` of the client. */
  readonly address: string;
  readonly api: ApiName;
  /**
   * For example `SendMessage` or `PULL_MESSAGE`; the request code for an unknown remoting request.
   */
  readonly method: string;
  /** The call comes from a broker of this cluster, which may have forwarded it for a client. */
  readonly isBroker: boolean;
  /** Names the caller to the broker that a request is forwarded to; '' for an anonymous client. */
  readonly identity: string;
  /** The client id of a gRPC call, unverified; '' if there is none. */
  readonly clientId: string;
  /** The connection on which the request arrived; null for the Raft port. */
  readonly connection: ClientConnection | null;
  /**
   * Whether the caller has a permission now. Records nothing, so it suits the filtering of lists.
   * Always true unless access control is enforced.
   */
  may(permission: Permission): boolean;
  /**
   * Like `may`, but records a refusal, also in audit mode.
   *
   * @throws MqError UNAUTHORIZED
   */
  require(permission: Permission): void;
  /**
   * Authorizes the request again, after a wait in which the users may have changed.
   *
   * @param frame authorize this instead: the remoting request inside a forwarded call
   * @throws MqError UNAUTHORIZED; HA_NOT_AVAILABLE if this broker cannot decide now
   */
  reauthorize(frame?: Frame): void;
  /**
   * Records that the caller used something that belongs to another user.
   *
   * @throws the error, if access control is enforced
   */
  refuse(error: MqError): void;
  /**
   * Calls `revoked` once, when the user is deleted or disabled, gets another password, or loses one
   * of the permissions. Does nothing unless access control is enforced.
   *
   * @returns the function that ends the watch
   */
  watch(permissions: readonly Permission[], revoked: (error: MqError) => void): () => void;
  /** The same caller without the request and its body, for state that outlives the request. */
  detached(): Caller;
}

/** The caller of a request that the broker makes itself. */
export const INTERNAL_CALLER: Caller = {
  userName: null,
  isSuper: false,
  isChecked: false,
  address: '',
  api: 'peer',
  method: '',
  isBroker: true,
  identity: BROKER_IDENTITY,
  clientId: '',
  connection: null,
  may: () => true,
  require: () => undefined,
  reauthorize: () => undefined,
  refuse: () => undefined,
  watch: () => () => undefined,
  detached: () => INTERNAL_CALLER,
};

/** Shares apply to Normal users, while access control is enforced. */
export function shareUserOf(caller: Caller): ShareUser {
  return caller.isChecked && !caller.isSuper ? caller.userName : null;
}

/** The caller of a gRPC call, which `GuardedServer` attaches before the handler runs. */
export function callerOf(context: CallContext): Caller {
  return (context.caller as Caller | undefined) ?? INTERNAL_CALLER;
}
