import {
  choice,
  flag,
  isMqError,
  list,
  MqError,
  ms,
  subject,
  text,
  type Clock,
  type Logger,
  type ProbedMetric,
  type SettingsOf,
} from '@raftmq/base';
import { AddressRanges, type Frame } from '@raftmq/rpc';
import { ClusterSecret } from './cluster-secret.js';
import { AccessControl } from './access-control.js';
import {
  BareAuthRequest,
  RemotingAuthRequest,
  type AuthRequest,
  type CheckedRequest,
  type RequestChecker,
} from './auth-requests.js';
import { AuditLog, type AuditLogOptions } from './audit-log.js';
import { type ApiName, type Caller } from './caller.js';
import { BROKER_IDENTITY, NO_IDENTITY } from './identity.js';
import { refusedRequest } from './refusal-record.js';
import { PasswordThrottle } from './password-throttle.js';
import { type Permission } from './permission.js';
import { type AuthenticationFailure, type Refusal } from './refusal.js';
import { Revocations } from './revocation.js';
import { type UserDirectory, type UserFreshness } from './user.js';

/** The access control settings that brokers and NameServers share. */
export const accessSettings = subject('Security', {
  clusterSecretFile: text({
    default: '',
    doc: 'File with the secret that brokers use to authenticate: at least 32 characters, and the same on all brokers and NameServers. During a rotation, a second line holds the other accepted secret. Empty = any host that can reach these ports can impersonate a broker.',
  }),
  trustUnsignedBrokers: flag({
    default: false,
    doc: 'Accept broker calls without a valid signature even though clusterSecretFile is set. Use this only while you add the first secret to a running cluster.',
  }),
  trustedProxies: list({
    default: [],
    check: (ranges) => void new AddressRanges(ranges),
    doc: 'IP addresses or CIDR ranges of the load balancers that send a PROXY protocol header. The header of any other peer is ignored and logged.',
  }),
});

/** The settings of brokers that concern users. None of them can change at run time. */
export const accessControlSettings = subject('Security', {
  accessControl: choice({
    default: 'off',
    of: ['off', 'audit', 'enforce'],
    doc: 'Authentication and authorization of clients. off: ignore credentials. audit: serve every request, and record those that enforce would refuse. enforce: refuse requests without valid credentials and permissions. audit and enforce need clusterSecretFile.',
  }),
  allowAnonymous: flag({
    default: false,
    doc: 'Start with accessControl off or audit even though host is not a loopback address. Any host that can reach the ports can then read and change everything. It has no effect with enforce.',
  }),
  unauthenticatedTimeoutMs: ms({
    default: 15_000,
    min: 500,
    max: 3_600_000,
    advanced: true,
    doc: 'With accessControl=enforce, a connection on which no user has authenticated is closed after this time.',
  }),
});

export type AccessMode = SettingsOf<typeof accessControlSettings>['accessControl'];

/** Sees the decisions of an `Authorizer`. Both methods run synchronously, and must not throw. */
export interface AccessObserver {
  /** A request was refused, or would have been in audit mode. Also called by `Caller.require`. */
  refused?(request: AuthRequest, refusal: Refusal): void;
  /**
   * A request, or a message of its stream, is about to be served. For a forwarded request, this is
   * called at both replicas, and `isBroker` is true at the second.
   *
   * @returns an error to reject the request with, which does not count as a refusal; or null
   */
  admit?(request: AuthRequest): MqError | null;
}

/**
 * Decides synchronously whether a call is allowed.
 *
 * @returns null to allow the call, or the error to reject it with (usually UNAUTHORIZED)
 */
export type Policy = (authRequest: AuthRequest) => MqError | null;

export interface AuthorizerOptions {
  readonly settings: Omit<SettingsOf<typeof accessSettings>, 'trustedProxies'>;
  /** Default: `off`, where clients may call all methods that are not reserved for brokers. */
  readonly mode?: AccessMode;
  /** The cluster name, for `Cluster:` entries. */
  readonly cluster?: string;
  /** Default: always `current`. */
  readonly freshness?: () => UserFreshness;
  /** How long a request may wait until the users are known. Default: not at all. */
  readonly holdMs?: number;
  /** A further check, after users and ACLs. */
  readonly policy?: Policy | undefined;
  /** Default: the audit log has no file. */
  readonly audit?: Pick<AuditLogOptions, 'file' | 'node'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const OTHER_PERMISSIONS_MAX = 100;
const ONLY_BROKERS =
  'only brokers of this cluster may make or forward this call, and the call has no valid signature: give all brokers and NameServers the same clusterSecretFile. With tlsMode=enforcing, the caller also needs a node certificate';
const ONLY_FOR_CLIENTS =
  'a remoting request can be forwarded only for a client: with the cluster secret, use the admin API';
const UNKNOWN_USERS: UserDirectory = {
  isReady: false,
  find: () => null,
  watch: () => () => undefined,
};

/** Allows or rejects every call to a broker or a NameServer (docs/internals/adr/0023-one-authorizer.md). */
export class Authorizer implements RequestChecker {
  /** Signs this node's own calls; null if the cluster has no secret. */
  readonly secret: ClusterSecret | null;
  readonly isEnforced: boolean;
  readonly audit: AuditLog;
  readonly #options: AuthorizerOptions;
  readonly #refused = new Map<ApiName, number>();
  readonly #observers: AccessObserver[] = [];
  readonly #throttle: PasswordThrottle;
  /** null if access control is off. */
  #control: AccessControl | null = null;
  #revocations: Revocations | null = null;
  #revoked = 0;
  #unsigned = 0;

  /** @throws MqError CONFIG_INVALID if the secret file is unreadable or invalid */
  constructor(options: AuthorizerOptions) {
    const { clusterSecretFile } = options.settings;
    this.#options = options;
    this.secret = clusterSecretFile === '' ? null : new ClusterSecret(clusterSecretFile);
    this.isEnforced = options.mode === 'enforce';
    const { audit = { file: '', node: {} }, clock, logger } = options;
    this.audit = new AuditLog({ ...audit, clock, logger });
    if (this.secret?.isWorldReadable === true)
      logger.warn(
        { file: clusterSecretFile, remedy: 'restrict the file with chmod 600' },
        'cluster secret file is world-readable',
      );
    this.#throttle = new PasswordThrottle(clock);
    this.useDirectory(UNKNOWN_USERS);
  }

  /** False while enforcement refuses all clients, because the users are unknown or outdated. */
  get isReady(): boolean {
    return !this.isEnforced || this.#control!.isReady;
  }

  /**
   * Decides whether to trust a caller that claims to be a broker of this cluster.
   *
   * @param signature covers the signed text and the body; '' if the call is unsigned
   */
  verifySignature(signature: string, signedText: string, body: Buffer | null): boolean {
    if (this.secret?.hasSigned(signature, signedText, body) === true) return true;
    if (this.secret !== null && !this.#options.settings.trustUnsignedBrokers) return false;
    this.#unsigned++;
    return true;
  }

  /**
   * Gives access to the users. Until then, `enforce` refuses all clients with a retryable status.
   */
  useDirectory(directory: UserDirectory): void {
    const { mode, cluster = '', freshness = () => 'current', clock } = this.#options;
    if (mode === undefined || mode === 'off') return;
    this.#control = new AccessControl(
      directory,
      cluster,
      this.isEnforced,
      freshness,
      this.#throttle,
    );
    this.#revocations = new Revocations(this.#control, clock);
  }

  /** Stops holding requests and watching for revocations. */
  close(): void {
    this.#revocations?.close();
  }

  /**
   * Lets a client's request wait while the users are unknown, so that restarts fail no requests.
   * In audit mode, only a change waits, so that its event names the user.
   *
   * @param timeLeftMs how long the client can wait; called only if the request is held
   * @returns null if the request can be decided now
   */
  hold(request: CheckedRequest, sizeBytes: number, timeLeftMs: () => number): Promise<void> | null {
    const control = this.#control;
    if (control === null || control.canDecide(request)) return null;
    if (request.api === 'health' || request.claimedUser === '') return null;
    if (!this.isEnforced) {
      control.authenticate(request);
      if (!request.isAudited || request.userName !== null) return null;
    }
    return this.#revocations!.hold(
      request,
      sizeBytes,
      Math.min(timeLeftMs(), this.#options.holdMs ?? 0),
    );
  }

  /** Checks only who the caller is. Needs enforcement. */
  authenticate(request: CheckedRequest): AuthenticationFailure | null {
    const failure = request.isBroker ? null : this.#control!.authenticate(request);
    if (failure === null) request.connection?.authenticated();
    return failure;
  }

  /** Adds an observer. Observers are called in the order in which they were added. */
  observe(observer: AccessObserver): void {
    this.#observers.push(observer);
  }

  /**
   * Authorizes a call. Refusals are counted and logged. A policy that throws rejects the call.
   *
   * @returns null if the call is allowed, otherwise the error for the caller
   */
  authorize(request: CheckedRequest): MqError | null {
    const error = this.#decide(request);
    if (request.isBroker || (request.user !== null && request.failure === null))
      request.connection?.authenticated();
    if (error !== null) return error;
    for (const observer of this.#observers) {
      const rejection = observer.admit?.(request) ?? null;
      if (rejection !== null) return rejection;
    }
    return null;
  }

  /** Authorizes the handshake of a connection to the Raft port. */
  authorizeHello(address: string, signature: string, signedText: string): MqError | null {
    const isBroker = this.verifySignature(signature, signedText, null);
    const hello = { api: 'raft', method: 'Hello', needsBroker: true, address, isBroker } as const;
    const identity = isBroker ? BROKER_IDENTITY : NO_IDENTITY;
    return this.#decide(
      new BareAuthRequest(this, { ...hello, identity, claimedUser: '', clientId: '' }),
    );
  }

  /** Authorizes a remoting request that a NameServer received from `address`. */
  authorizeRelayed(
    frame: Frame,
    address: string,
  ): { userName: string | null; isSuper: boolean; error: MqError | null } {
    const request = new RemotingAuthRequest(this, frame, null, address);
    const error = this.#decide(request);
    return { userName: request.userName, isSuper: request.isSuper, error };
  }

  /**
   * At a NameServer: records the result of {@link authorizeRelayed} for a request of its server.
   *
   * @throws MqError UNAUTHORIZED unless `refusal` is empty
   */
  applyVerdict(caller: Caller, { userName, refusal }: { userName: string; refusal: string }): void {
    const request = caller as CheckedRequest;
    request.confirmedName = userName || null;
    if (refusal !== '')
      throw this.#refuse(request, 'policy', new MqError('UNAUTHORIZED', refusal))!;
  }

  /** See `Caller.may`. */
  may(request: CheckedRequest, permission: Permission): boolean {
    return this.#control?.isEnforced !== true || this.#control.may(request, permission);
  }

  /** See `Caller.require`. */
  require(request: CheckedRequest, permission: Permission): MqError | null {
    return this.#report(request, this.#control?.require(request, permission) ?? null);
  }

  /** See `Caller.reauthorize`. */
  reauthorize(request: CheckedRequest, frame: Frame | null): MqError | null {
    // Only clients send remoting requests. This one would bypass the audit log.
    if (frame !== null && request.identity === BROKER_IDENTITY)
      return this.#refuse(request, 'policy', new MqError('UNAUTHORIZED', ONLY_FOR_CLIENTS));
    const refusal = this.isEnforced ? this.#control!.check(request, frame) : null;
    // A waiting request asks many times.
    return refusal?.reason === 'not_ready' ? refusal.error : this.#report(request, refusal);
  }

  /** See `Caller.refuse`. */
  refuse(request: CheckedRequest, error: MqError): MqError | null {
    if (this.#control === null) return null;
    const isEnforced = request.isChecked;
    return this.#report(request, { reason: 'not_owner', error, permission: null, isEnforced });
  }

  /** See `Caller.watch`. */
  watch(
    request: CheckedRequest,
    permissions: readonly Permission[],
    revoked: (error: MqError) => void,
    needsCurrentUsers = false,
  ): () => void {
    if (!this.isEnforced || request.userName === null) return () => undefined;
    return this.#revocations!.watch({
      request,
      permissions,
      needsCurrentUsers,
      revoked: (refusal) => {
        this.#revoked++;
        revoked(this.#report(request, refusal)!);
      },
    });
  }

  /** Watches a long poll or a download, which also ends when the users become outdated. */
  watchCall(request: CheckedRequest, revoked: (error: MqError) => void): () => void {
    return this.watch(request, request.neededPermissions(), revoked, true);
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_access_revoked_total',
        help: 'Streams, long polls, registrations and lease renewals that ended because their user lost access.',
        kind: 'counter',
        read: () => this.#revoked,
      },
      {
        name: 'raftmq_access_held_requests',
        help: 'Requests that wait until this replica knows the current users.',
        kind: 'gauge',
        read: () => this.#revocations?.held ?? 0,
      },
      {
        name: 'raftmq_access_refused_total',
        help: 'Requests that were denied, by API.',
        kind: 'counter',
        labels: ['api'],
        read: () => Array.from(this.#refused, ([api, value]) => ({ labels: { api }, value })),
      },
      {
        name: 'raftmq_access_unsigned_total',
        help: 'Calls accepted as broker calls without a valid signature. See the setting clusterSecretFile.',
        kind: 'counter',
        read: () => this.#unsigned,
      },
      {
        name: 'raftmq_access_password_checks_throttled_total',
        help: 'Signatures that were not checked, because their address had sent too many wrong passwords for the user.',
        kind: 'counter',
        read: () => this.#throttle.refused,
      },
      ...this.audit.metrics(),
    ];
  }

  #decide(request: CheckedRequest): MqError | null {
    if (request.needsBroker && !request.isBroker)
      return this.#refuse(request, 'not_broker', new MqError('UNAUTHORIZED', ONLY_BROKERS));
    try {
      const refusal = request.api === 'health' ? null : (this.#control?.check(request) ?? null);
      const error = this.#report(request, refusal);
      if (error !== null) return error;
      if (refusal?.permission) this.#recordOthers(request, refusal.permission);
      const rejection = this.#options.policy?.(request) ?? null;
      return rejection === null ? null : this.#refuse(request, 'policy', rejection);
    } catch (cause) {
      if (isMqError(cause)) return this.#refuse(request, 'malformed', cause);
      const text = 'authorization failed; see the server log';
      const error = new MqError('INTERNAL_ERROR', text, { cause, clientMessage: text });
      return this.#refuse(request, 'policy', error);
    }
  }

  #refuse(request: AuthRequest, reason: Refusal['reason'], error: MqError): MqError | null {
    return this.#report(request, { reason, error, permission: null, isEnforced: true });
  }

  /** @returns the error for the caller; null if the request is served */
  #report(request: AuthRequest, refusal: Refusal | null): MqError | null {
    if (refusal === null) return null;
    const { api } = request;
    if (refusal.isEnforced) this.#refused.set(api, (this.#refused.get(api) ?? 0) + 1);
    this.#record(request, refusal);
    for (const observer of this.#observers) observer.refused?.(request, refusal);
    return refusal.isEnforced ? refusal.error : null;
  }

  /**
   * A refusal names only the first missing permission. Audit mode records the others too, so that
   * an operator can grant all of them at once.
   */
  #recordOthers(request: CheckedRequest, first: Permission): void {
    const permissions = request.permissions();
    const from = permissions.indexOf(first) + 1;
    for (const permission of permissions.slice(from, from + OTHER_PERMISSIONS_MAX)) {
      const refusal = this.#control?.checkPermissions(request, [permission]) ?? null;
      if (refusal !== null) this.#record(request, refusal);
    }
  }

  #record(request: AuthRequest, refusal: Refusal): void {
    this.audit.refused(request, refusedRequest(request, refusal, this.#options.cluster ?? ''));
  }
}
