import { type Identity } from '@raftmq/client';

/** Who the caller is, and what this console allows. */
export interface SessionInfo {
  /** Whether the cluster enforces authentication, so that every other route needs a login. */
  readonly loginRequired: boolean;
  /** The user who is logged in, or null. */
  readonly user: Identity['user'];
  /** The cluster's `accessControl` setting. */
  readonly accessControl: Identity['mode'];
  /** Whether the cluster has users. */
  readonly hasUsers: boolean;
  /** Whether you can change nothing, because of `--read-only` or because of your ACL. */
  readonly readOnly: boolean;
  /** Whether you lack `Get` on the cluster, and so see only your topics and consumer groups. */
  readonly restricted: boolean;
  /** The version of the console. */
  readonly version: string;
}

/** The cookie session of one request. */
export interface Session {
  describe(): SessionInfo;
  /** @throws HttpError `LOGIN_FAILED` or `TOO_MANY_LOGINS` */
  logIn(user: string, password: string): Promise<void>;
  logOut(): void;
}
