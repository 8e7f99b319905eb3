import { type Logger, MqError, VERSION } from '@raftmq/base';
import { type ClientCredentials, type Identity } from '@raftmq/client';
import { type FastifyReply, type FastifyRequest } from 'fastify';
import { type Caller } from '../caller.js';
import { HttpError } from '../errors.js';
import { Sampler } from '../sampler.js';
import { type Session } from '../session.js';
import { isLoopback } from './browser-guard.js';
import { Callers } from './callers.js';
import { LoginLimiter } from './login-limiter.js';
import { type ConsoleOptions } from './options.js';
import { SESSION_MS, Sessions } from './sessions.js';

/** The caller of one request. `release` must be called when the request has finished. */
export interface Admission {
  readonly caller: Caller;
  readonly identity: Identity;
  readonly release: () => void;
}

export const loginRequired = (): HttpError =>
  new HttpError(401, 'LOGIN_REQUIRED', 'log in as a user of the cluster; with curl, add -u USER');

/**
 * Finds out who sent a request, from HTTP Basic credentials or a session cookie. Only the cluster
 * verifies passwords, and it is asked again every second.
 */
export class Authenticator {
  readonly callers: Callers;
  readonly sampler: Sampler;
  readonly sessions = new Sessions();
  failedLogins = 0;
  readonly #limiter = new LoginLimiter();
  readonly #options: Required<ConsoleOptions>;
  readonly #logger: Logger;

  constructor(options: Required<ConsoleOptions>) {
    this.#options = options;
    this.#logger = options.logger;
    this.callers = new Callers(options.cluster);
    this.sampler = new Sampler(this.callers.anonymous);
  }

  /**
   * Returns the caller, who is anonymous without credentials.
   * @throws HttpError for wrong credentials, or for another machine while nothing is enforced
   * @throws MqError if the cluster does not respond
   */
  async admit(request: FastifyRequest): Promise<Admission> {
    const admission = (await this.#user(request)) ?? (await this.#identify(this.callers.anonymous));
    const isLocal = [this.#options.host, request.ip, request.hostname].every(isLoopback);
    if (admission.identity.mode === 'enforce' || isLocal || this.#options.allowAnonymous)
      return admission;
    admission.release();
    throw new HttpError(403, 'LOOPBACK_ONLY', loopbackOnly(admission.identity));
  }

  async #user(request: FastifyRequest): Promise<Admission | null> {
    const basic = basicCredentials(request);
    if (basic !== null) return (await this.#isOff()) ? null : this.#verify(request, basic);
    const token = this.#token(request);
    const login = this.sessions.find(token);
    if (login === null) return null;
    const admission = await this.#accepted(login.credentials);
    // The user may have been disabled and enabled again while the session was idle.
    if (admission !== null && admission.identity.revision <= login.revision) return admission;
    admission?.release();
    this.sessions.end(token);
    return null;
  }

  /** Such a cluster ignores credentials, as it does those of any other client. */
  async #isOff(): Promise<boolean> {
    const { identity, release } = await this.#identify(this.callers.anonymous);
    release();
    return identity.mode === 'off';
  }

  async #verify(request: FastifyRequest, credentials: ClientCredentials): Promise<Admission> {
    const address = request.ip;
    const user = credentials.accessKey;
    this.#limiter.check(address, user);
    const takeBack = this.callers.has(credentials) ? null : this.#limiter.count(address, user);
    let admission: Admission | null | undefined;
    try {
      // The name becomes part of a header.
      admission = /^[\x21-\x7e]{1,256}$/.test(user) ? await this.#accepted(credentials) : null;
    } finally {
      if (admission !== null) takeBack?.();
    }
    if (admission !== null) {
      this.#limiter.succeeded(address, user);
      return admission;
    }
    this.failedLogins++;
    this.#logger.warn({ user: user.slice(0, 64), address }, 'login failed');
    const reason = 'the user name or the password is wrong, or the user is disabled';
    throw new HttpError(401, 'LOGIN_FAILED', reason);
  }

  /** @returns null if the cluster does not accept the credentials */
  async #accepted(credentials: ClientCredentials): Promise<Admission | null> {
    const caller = this.callers.of(credentials);
    const admission = await this.#identify(caller).catch((error: unknown) => {
      this.callers.drop(caller);
      throw error;
    });
    if (admission.identity.user !== null) return admission;
    admission.release();
    this.callers.drop(caller);
    return null;
  }

  /** During an outage, the last known identity holds. The brokers still check every request. */
  async #identify(caller: Caller): Promise<Admission> {
    const release = caller.retain();
    try {
      return { caller, identity: await caller.identify(), release };
    } catch (error) {
      if (caller.known !== null) return { caller, identity: caller.known, release };
      release();
      throw error;
    }
  }

  /** The session of one request, for the routes below `/session`. */
  sessionOf(request: FastifyRequest, reply: FastifyReply, admission: Admission): Session {
    const { readOnly, pathPrefix } = this.#options;
    let { identity } = admission;
    const replaceCookie = (token: string, lifetimeMs: number): void => {
      this.sessions.end(this.#token(request));
      const secure = request.protocol === 'https' ? '; Secure' : '';
      void reply.header(
        'set-cookie',
        `${cookieName(request)}=${token}; Path=${pathPrefix}/; Max-Age=${lifetimeMs / 1000}; HttpOnly; SameSite=Strict${secure}`,
      );
    };
    return {
      describe: () => ({
        loginRequired: identity.mode === 'enforce',
        user: identity.user,
        accessControl: identity.mode,
        hasUsers: identity.hasUsers,
        readOnly: readOnly || identity.readOnly,
        restricted: identity.restricted,
        version: VERSION,
      }),
      logIn: async (user, password) => {
        if (identity.mode === 'off')
          throw new MqError('PRECONDITION_FAILED', 'accessControl is off, so no login is needed');
        const credentials = { accessKey: user, secretKey: password };
        // A known caller may have an outdated revision, with which the session would end at once.
        const maxAgeMs = this.callers.has(credentials) ? 0 : Infinity;
        const verified = await this.#verify(request, credentials);
        identity = await verified.caller.identify(maxAgeMs).finally(verified.release);
        const { revision } = identity;
        replaceCookie(this.sessions.create({ credentials, revision }), SESSION_MS);
        this.#logger.info({ user, address: request.ip }, 'user logged in');
      },
      logOut: () => {
        replaceCookie('', 0);
        if (admission.caller.credentials === null) return;
        this.sampler.forget(admission.caller);
        this.callers.drop(admission.caller);
      },
    };
  }

  #token(request: FastifyRequest): string {
    const pattern = new RegExp(`(?:^|;) *${cookieName(request)}=([\\w-]+)`);
    return pattern.exec(request.headers.cookie ?? '')?.[1] ?? '';
  }
}

/** Why a console that is open to other machines does not serve. */
export function loopbackOnly({ mode }: Identity): string {
  return `the cluster does not enforce authentication (accessControl is ${mode}), so anyone who reaches the console could control it; enforce authentication, use the console on 127.0.0.1, or start it with --allow-anonymous`;
}

/** Browsers share cookies between the ports of a host, so each console needs a name of its own. */
function cookieName(request: FastifyRequest): string {
  return `raftmq_session${/:(\d+)$/.exec(request.host)?.[1] ?? ''}`;
}

function basicCredentials(request: FastifyRequest): ClientCredentials | null {
  const encoded = /^Basic +(.*)$/i.exec(request.headers.authorization ?? '')?.[1];
  if (encoded === undefined) return null;
  const [accessKey = '', ...rest] = Buffer.from(encoded, 'base64').toString().split(':');
  return { accessKey, secretKey: rest.join(':') };
}
