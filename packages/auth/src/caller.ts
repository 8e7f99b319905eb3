import { type CallContext } from '@raftmq/rpc';
import { type Permission } from './permission.js';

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
  /** `host:port` of the client. */
  readonly address: string;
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
}

/** The caller of a request that the broker makes itself. */
export const INTERNAL_CALLER: Caller = {
  userName: null,
  isSuper: false,
  address: '',
  may: () => true,
  require: () => undefined,
};

/** The caller of a gRPC call, which `GuardedServer` attaches before the handler runs. */
export function callerOf(context: CallContext): Caller {
  return (context.caller as Caller | undefined) ?? INTERNAL_CALLER;
}
