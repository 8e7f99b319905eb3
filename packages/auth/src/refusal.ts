/* Why a request is refused. Each text starts with RocketMQ's, which users search for. */

import { MqError } from '@raftmq/base';
import { encodeReason } from '@raftmq/protocol';
import { type Verdict } from './evaluate.js';
import { type Permission } from './permission.js';

/** Why a caller is not authenticated. `not_ready`: this replica cannot tell. */
export type AuthenticationFailure =
  'no_credentials' | 'unknown_user' | 'wrong_signature' | 'throttled' | 'disabled' | 'not_ready';

/** A request that is refused, or that would be refused if access control were enforced. */
export interface Refusal {
  /** The true reason. Clients cannot tell `unknown_user` from `wrong_signature`. */
  readonly reason:
    | AuthenticationFailure
    | Exclude<Verdict['reason'], 'super_user' | 'allowed'>
    | 'not_broker'
    | 'not_owner'
    | 'malformed'
    | 'policy';
  /** What the client receives. */
  readonly error: MqError;
  /**
   * The missing permission. If the caller is not authenticated, the first permission that the
   * request needs in audit mode; null if there is none, or the body was not parsed.
   */
  readonly permission: Permission | null;
  /** False in audit mode, where the request is served anyway. */
  readonly isEnforced: boolean;
}

/** One shared error: in audit mode, every request of a client without credentials needs it. */
const NO_CREDENTIALS = new MqError(
  'UNAUTHORIZED',
  encodeReason(
    'no-credentials',
    'This cluster requires credentials: give the client an access key (the user name) and a secret key (the password).',
  ),
);

/** For a forwarded request. The forwarding broker retries it until both agree. */
export const USERS_DIFFER = new MqError(
  'HA_NOT_AVAILABLE',
  encodeReason('users-differ', 'retry, and if this persists run "raftmq doctor"'),
);

/**
 * @param hasToken the remoting request has a security token
 * @param isAdmin the request is one of the admin API
 */
export function authenticationError(
  failure: AuthenticationFailure,
  userName: string,
  hasToken: boolean,
  isAdmin: boolean,
): MqError {
  switch (failure) {
    case 'no_credentials':
      return NO_CREDENTIALS;
    case 'unknown_user':
    case 'wrong_signature':
      return new MqError(
        'UNAUTHORIZED',
        `check signature failed. ${
          hasToken
            ? 'The likely cause is the security token, which the Go client sends but does not sign; RaftMQ needs no token, so remove it. Otherwise, the'
            : 'The'
        } access key (the user name) or the secret key (the password) is wrong.`,
      );
    case 'throttled':
      return new MqError(
        'UNAUTHORIZED',
        'check signature failed. The password was not checked, because this address has sent too many wrong passwords for this user name; correct the client that sends them, and retry.',
      );
    case 'disabled':
      return new MqError(
        'UNAUTHORIZED',
        `User:${userName} is disabled. To enable the user, run: raftmq user enable ${userName}`,
      );
    case 'not_ready':
      return new MqError(
        'HA_NOT_AVAILABLE',
        encodeReason(
          'users-unknown',
          `because it is starting or has lost contact with its broker group; retry, or use another broker${
            isAdmin ? '. With --cluster-secret-file FILE, the raftmq command needs no user' : ''
          }`,
        ),
      );
  }
}
