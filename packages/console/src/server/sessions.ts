import { randomBytes } from 'node:crypto';
import { type ClientCredentials } from '@raftmq/client';

export const SESSION_MS = 12 * 3_600_000;
const MAX_SESSIONS = 2_000;
const MAX_SESSIONS_PER_USER = 20;

/** The login of one browser. */
interface Login {
  readonly credentials: ClientCredentials;
  /** `Identity.revision` at the login. */
  readonly revision: number;
}

/**
 * The logins of browsers. Every request to the cluster is signed with the user's password, so a
 * session holds it, in memory only. At a limit, the user with the most sessions loses its oldest.
 */
export class Sessions {
  readonly #now: () => number;
  readonly #byToken = new Map<string, { login: Login; endsAtMs: number }>();

  constructor(now: () => number = Date.now) {
    this.#now = now;
  }

  get size(): number {
    return this.#byToken.size;
  }

  /** @returns the token for the cookie */
  create(login: Login): string {
    const { accessKey } = login.credentials;
    const all = [...this.#byToken];
    const own = all.filter(([, one]) => one.login.credentials.accessKey === accessKey);
    if (own.length >= MAX_SESSIONS_PER_USER) this.end(own[0]![0]);
    else if (all.length >= MAX_SESSIONS) this.end(this.#oldestOfBusiestUser());
    const token = randomBytes(32).toString('base64url');
    this.#byToken.set(token, { login, endsAtMs: this.#now() + SESSION_MS });
    return token;
  }

  find(token: string): Login | null {
    const session = this.#byToken.get(token);
    return session !== undefined && session.endsAtMs > this.#now() ? session.login : null;
  }

  end(token: string): void {
    this.#byToken.delete(token);
  }

  /** Ends the sessions that have expired. */
  sweep(): void {
    for (const token of this.#byToken.keys()) if (this.find(token) === null) this.end(token);
  }

  #oldestOfBusiestUser(): string {
    const users = new Map<string, { readonly oldest: string; count: number }>();
    for (const [oldest, { login }] of this.#byToken) {
      const { accessKey } = login.credentials;
      if (!users.has(accessKey)) users.set(accessKey, { oldest, count: 0 });
      users.get(accessKey)!.count++;
    }
    return [...users.values()].reduce((most, one) => (one.count > most.count ? one : most)).oldest;
  }
}
