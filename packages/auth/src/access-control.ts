/*
 * Checks the requests of clients against the users and their ACLs: first who the caller is, then
 * each permission. The first failure decides. Only the `Authorizer` calls this class.
 *
 * Invariant: the broker that executes a request decides with its own users, whichever broker has
 * forwarded the request.
 */

import { isMqError, MqError } from '@raftmq/base';
import { type Frame } from '@raftmq/rpc';
import { permissionsOfFrame, type CheckedRequest } from './auth-requests.js';
import { evaluate, isAllowed, sourceIpOf, type RequestOrigin } from './evaluate.js';
import { BROKER_IDENTITY, hasPasswordOf, identityOf, isCopyOf, NO_IDENTITY } from './identity.js';
import { type PasswordThrottle } from './password-throttle.js';
import { type Permission } from './permission.js';
import {
  authenticationError,
  USERS_DIFFER,
  type AuthenticationFailure,
  type Refusal,
} from './refusal.js';
import { type User, type UserDirectory, type UserFreshness } from './user.js';

/** A client sends the same gRPC header for a second, so this covers as many active users. */
const VERIFIED_HEADERS_MAX = 4_096;
/** A longer header is verified every time. */
const CACHED_HEADER_LENGTH_MAX = 512;

export class AccessControl {
  readonly directory: UserDirectory;
  readonly isEnforced: boolean;
  readonly #cluster: string;
  readonly #freshness: () => UserFreshness;
  readonly #throttle: PasswordThrottle;
  readonly #verified = new Map<string, { readonly date: string; readonly user: User }>();
  /** Consecutive requests mostly come from one connection. */
  #last: { readonly address: string; readonly origin: RequestOrigin } | null = null;

  constructor(
    directory: UserDirectory,
    cluster: string,
    isEnforced: boolean,
    freshness: () => UserFreshness,
    throttle: PasswordThrottle,
  ) {
    this.#throttle = throttle;
    this.#freshness = freshness;
    this.directory = directory;
    this.#cluster = cluster;
    this.isEnforced = isEnforced;
  }

  /** Whether the users are known well enough for producers and consumers. */
  get isReady(): boolean {
    return this.directory.isReady && this.#freshness() !== 'outdated';
  }

  /** Whether the users are known well enough for this request. */
  canDecide(request: CheckedRequest): boolean {
    if (!this.directory.isReady) return this.#getsReport(request);
    const freshness = this.#freshness();
    if (freshness === 'current' || request.acceptsOutdatedUsers) return true;
    return freshness === 'trusted' && !request.isChange;
  }

  /**
   * Checks a request, or the latest message of its stream.
   *
   * @param frame see `Caller.reauthorize`
   */
  check(request: CheckedRequest, frame: Frame | null = null): Refusal | null {
    if (request.identity === BROKER_IDENTITY) return null;
    if (request.isBroker) return this.#checkForwarded(request, frame);
    const refusal = this.#checkClient(request, frame);
    if (request.user !== null && refusal?.isEnforced !== true)
      request.identity = identityOf(request.user, this.isEnforced);
    return refusal;
  }

  /** Checks a permission on an object that a handler has found. */
  require(request: CheckedRequest, permission: Permission): Refusal | null {
    return this.#unlessUsersDiffer(request, this.checkPermissions(request, [permission]));
  }

  /** Checks permissions against the current state of the caller's user. */
  checkPermissions(request: CheckedRequest, permissions: readonly Permission[]): Refusal | null {
    // Either the broker's own call, or one that a broker without enforcement has let through.
    if (request.isBroker && request.claimedUser === '') return null;
    const failure = this.authenticate(request);
    if (failure === null) return this.#missing(request, permissions);
    return this.#unauthenticated(request, failure, permissions[0] ?? null);
  }

  /** Whether {@link checkPermissions} would allow a permission. Creates no error. */
  may(request: CheckedRequest, permission: Permission): boolean {
    if (request.isBroker && request.claimedUser === '') return true;
    if (this.#authenticateKnown(request) !== null) return false;
    return isAllowed(request.user!, permission, this.#originOf(request));
  }

  /**
   * Sets the user of a request. Repeat it to learn whether the user is still valid.
   *
   * @returns null if the caller is an enabled user
   */
  authenticate(request: CheckedRequest): AuthenticationFailure | null {
    if (this.canDecide(request)) return this.#authenticateKnown(request);
    if (request.claimedUser === '') return 'no_credentials';
    // Audit mode serves the request anyway, so users that may be outdated can still name it.
    if (!this.isEnforced && request.user === null) {
      const found = this.#identify(request);
      if (typeof found !== 'string') request.user = found;
    }
    return 'not_ready';
  }

  /**
   * A replica that has had no leader since its start reports on itself to the users that it has. It
   * may lack the newest user or password, so every other caller waits, and gets a retryable status.
   */
  #getsReport(request: CheckedRequest): boolean {
    if (!this.isEnforced || !request.acceptsOutdatedUsers || request.isChange) return false;
    // A held request asks many times, and each wrong password counts as a guess.
    if (request.isLastKnownUser === null && this.directory.hasUsers === true) {
      const found = this.#identify(request);
      request.isLastKnownUser = typeof found !== 'string' && found.status === 'enable';
    }
    return request.isLastKnownUser === true;
  }

  /** Uses the directory as it is, so that a list is not cut short if the replica falls behind. */
  #authenticateKnown(request: CheckedRequest): AuthenticationFailure | null {
    // A failure is final: handlers may have added fields to a remoting request since.
    if (request.failure !== null) return request.failure;
    const found = request.user === null ? this.#identify(request) : this.#current(request.user);
    if (typeof found === 'string') request.failure = found;
    else if (found.status !== 'enable') request.failure = 'disabled';
    else request.user = found;
    return request.failure;
  }

  #current({ name, password }: User): User | AuthenticationFailure {
    const user = this.directory.find(name);
    if (user === null) return 'unknown_user';
    return user.password === password ? user : 'wrong_signature';
  }

  #identify(request: CheckedRequest): User | AuthenticationFailure {
    const key = request.isBroker ? null : request.signatureKey;
    const known = key === null ? undefined : this.#verified.get(key[0]);
    const isVerified =
      known !== undefined &&
      known.date === key![1] &&
      known.user === this.directory.find(known.user.name);
    const name = isVerified ? known.user.name : request.claimedUser;
    if (name === '') return 'no_credentials';
    const user = isVerified ? known.user : this.directory.find(name);
    if (request.isBroker) {
      if (user === null) return 'unknown_user';
      return hasPasswordOf(request.identity, user) ? user : 'wrong_signature';
    }
    // This also applies to a verified header, which a guesser could have computed.
    if (this.isEnforced && !this.#throttle.admits(request, name, user)) return 'throttled';
    // An unknown name takes as long as a wrong password.
    const isSigned = isVerified || request.isSignedWith(user?.password ?? name);
    if (user === null || !isSigned) {
      // After a change, running clients repeat their old password. That is refused, but is no guess.
      const proven = this.#throttle.provenPassword(request, name);
      if (proven === undefined || !request.isSignedWith(proven))
        this.#throttle.failed(request, name);
      return user === null ? 'unknown_user' : 'wrong_signature';
    }
    this.#throttle.succeeded(request, user);
    if (!isVerified && key !== null && key[0].length + key[1].length <= CACHED_HEADER_LENGTH_MAX) {
      if (this.#verified.size >= VERIFIED_HEADERS_MAX) this.#verified.clear();
      this.#verified.set(key[0], { date: key[1], user });
    }
    return user;
  }

  #checkClient(request: CheckedRequest, frame: Frame | null): Refusal | null {
    const failure = this.authenticate(request);
    if (failure !== null) {
      if (request.isPublic && failure === 'no_credentials') return null;
      // Finding the permission parses the body. Audit mode serves the request, so it parses anyway.
      const needed = this.isEnforced ? null : (request.neededPermissions()[0] ?? null);
      return this.#unauthenticated(request, failure, needed);
    }
    if (request.isSuper) return null;
    try {
      const permissions = frame === null ? request.permissions() : permissionsOfFrame(frame);
      return this.#missing(request, permissions);
    } catch (error) {
      if (!isMqError(error)) throw error;
      return { reason: 'malformed', error, permission: null, isEnforced: this.isEnforced };
    }
  }

  #checkForwarded(request: CheckedRequest, frame: Frame | null): Refusal | null {
    const failure = this.authenticate(request);
    // In audit mode, the forwarding broker has recorded what would be refused.
    if (!this.isEnforced) return null;
    // The request has passed an identical ACL, so the usual case needs no second evaluation.
    if (failure === null && request.identity === identityOf(request.user!)) return null;
    return this.#unlessUsersDiffer(request, this.#checkClient(request, frame));
  }

  /**
   * If the forwarding broker has another copy of the user, either broker may be the one that is
   * behind. The refusal is then retryable, and becomes final when both have the same copy.
   */
  #unlessUsersDiffer(request: CheckedRequest, refusal: Refusal | null): Refusal | null {
    const { isBroker, identity } = request;
    if (refusal === null || refusal.reason === 'not_ready') return refusal;
    if (!isBroker || identity === NO_IDENTITY) return refusal;
    if (isCopyOf(identity, this.directory.find(request.claimedUser))) return refusal;
    return this.isEnforced ? { ...refusal, reason: 'not_ready', error: USERS_DIFFER } : null;
  }

  #originOf({ address }: CheckedRequest): RequestOrigin {
    if (this.#last?.address !== address)
      this.#last = { address, origin: { sourceIp: sourceIpOf(address), cluster: this.#cluster } };
    return this.#last.origin;
  }

  #missing(request: CheckedRequest, permissions: readonly Permission[]): Refusal | null {
    const user = request.user!;
    const origin = this.#originOf(request);
    for (const permission of permissions) {
      if (isAllowed(user, permission, origin)) continue;
      const { reason, text } = evaluate(user, permission, origin);
      return {
        reason: reason as Refusal['reason'],
        error: new MqError('UNAUTHORIZED', text),
        permission,
        isEnforced: this.isEnforced,
      };
    }
    return null;
  }

  #unauthenticated(
    request: CheckedRequest,
    reason: AuthenticationFailure,
    permission: Permission | null,
  ): Refusal | null {
    // Audit mode would report clients whose credentials are right.
    if (reason === 'not_ready' && !this.isEnforced) return null;
    const hasToken = 'SecurityToken' in request.credentials();
    const error = authenticationError(
      reason,
      request.claimedUser,
      hasToken,
      request.api === 'admin',
    );
    return { reason, error, permission, isEnforced: this.isEnforced };
  }
}
