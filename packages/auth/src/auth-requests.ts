/*
 * Adapts gRPC calls and remoting requests to `AuthRequest`. An adapter is created for every call
 * and is also its `Caller`, so credentials and permissions are computed only when they are needed.
 */

import { type MqError } from '@raftmq/base';
import { type CallContext, type ClientConnection, type Frame } from '@raftmq/rpc';
import { requestCode } from '@raftmq/protocol';
import { BundledContext } from './bundled-calls.js';
import { type ApiName, type Caller } from './caller.js';
import {
  signedTextOf,
  COPY_HEADER,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  FORWARDED_USER_HEADER,
  SIGNATURE_HEADER,
} from './cluster-secret.js';
import { BROKER_IDENTITY, nameIn, NO_IDENTITY } from './identity.js';
import { type RequiredPermissions, type Permission } from './permission.js';
import { type AuthenticationFailure } from './refusal.js';
import { REMOTING_AUDIT } from './remoting-audit.js';
import { REMOTING_PERMISSIONS, UNKNOWN_REQUEST_PERMISSIONS } from './remoting-permissions.js';
import { isGrpcSignature, isRemotingSignature, parseAuthorization } from './signatures.js';
import { type User } from './user.js';

/** One call to authorize. */
export interface AuthRequest extends Caller {
  /**
   * Only a broker may make this call: the method is internal, or the call is marked as forwarded.
   */
  readonly needsBroker: boolean;
  /** The user name in the credentials, unverified and of any length; '' if there is none. */
  readonly claimedUser: string;
  /** The value of {@link COPY_HEADER}, or ''. */
  readonly copyNote: string;
  /** The unverified credentials, under the protocol's own field names; empty if there are none. */
  credentials(): Readonly<Record<string, string>>;
  /**
   * Decodes the request and returns all permissions that it requires.
   *
   * @throws MqError for a malformed request
   */
  permissions(): readonly Permission[];
}

/** What a request needs from the `Authorizer`. */
export interface RequestChecker {
  readonly isEnforced: boolean;
  verifySignature(signature: string, signedText: string, body: Buffer | null): boolean;
  may(request: CheckedRequest, permission: Permission): boolean;
  require(request: CheckedRequest, permission: Permission): MqError | null;
  reauthorize(request: CheckedRequest, frame: Frame | null): MqError | null;
  refuse(request: CheckedRequest, error: MqError): MqError | null;
  watch(
    request: CheckedRequest,
    permissions: readonly Permission[],
    revoked: (error: MqError) => void,
  ): () => void;
}

/** A request together with the result of its authentication. */
export abstract class CheckedRequest implements AuthRequest {
  abstract readonly api: ApiName;
  abstract readonly method: string;
  abstract readonly address: string;
  abstract readonly isBroker: boolean;
  abstract readonly needsBroker: boolean;
  abstract readonly claimedUser: string;
  abstract readonly clientId: string;
  abstract readonly connection: ClientConnection | null;
  /** The user as last checked; set by `AccessControl`. */
  user: User | null = null;
  /** At a NameServer: the user that a broker has authenticated. */
  confirmedName: string | null = null;
  /** From a broker: as that broker sent it. From a client: of the user that it was authorized as. */
  identity = NO_IDENTITY;
  /** See `GrpcApi.acceptOutdatedUsers`. */
  acceptsOutdatedUsers = false;
  /** Whether the users of a replica that is not ready accept the caller; null until checked. */
  isLastKnownUser: boolean | null = null;
  /** Why `user` is null; null before authentication. */
  failure: AuthenticationFailure | null = null;
  readonly #checker: RequestChecker;

  constructor(checker: RequestChecker) {
    this.#checker = checker;
  }

  get userName(): string | null {
    if (this.isBroker) return this.claimedUser === '' ? null : this.claimedUser;
    return this.user?.name ?? this.confirmedName;
  }

  get isSuper(): boolean {
    return this.failure === null && this.user?.type === 'Super';
  }

  get isChecked(): boolean {
    return this.#checker.isEnforced && this.identity !== BROKER_IDENTITY;
  }

  get copyNote(): string {
    return '';
  }

  /** The method may be called without credentials. */
  get isPublic(): boolean {
    return false;
  }

  /** The audit log records the request as a change. */
  get isAudited(): boolean {
    return false;
  }

  /** The request is an administrative change. */
  get isChange(): boolean {
    return this.isAudited;
  }

  /** Everything that the signature depends on, if equal values recur; otherwise null. */
  get signatureKey(): readonly [header: string, date: string] | null {
    return null;
  }

  may(permission: Permission): boolean {
    return this.#checker.may(this, permission);
  }

  require(permission: Permission): void {
    const error = this.#checker.require(this, permission);
    if (error !== null) throw error;
  }

  reauthorize(frame?: Frame): void {
    const error = this.#checker.reauthorize(this, frame ?? null);
    if (error !== null) throw error;
  }

  refuse(error: MqError): void {
    if (this.#checker.refuse(this, error) !== null) throw error;
  }

  watch(permissions: readonly Permission[], revoked: (error: MqError) => void): () => void {
    return this.#checker.watch(this, permissions, revoked);
  }

  detached(): Caller {
    const { user, failure } = this;
    return Object.assign(new BareAuthRequest(this.#checker, this), { user, failure });
  }

  /** Like `permissions`, but none for a malformed request, which a Super user may have sent. */
  neededPermissions(): readonly Permission[] {
    try {
      return this.permissions();
    } catch {
      return NO_PERMISSIONS;
    }
  }

  abstract isSignedWith(password: string): boolean;
  abstract credentials(): Readonly<Record<string, string>>;
  abstract permissions(): readonly Permission[];
}

/** A request of a gRPC call, or one message of its stream. */
export interface GrpcRequest {
  readonly bytes: Buffer;
  readonly context: CallContext;
}

/** A gRPC method and the permissions that it requires. */
export interface GrpcApiMethod {
  readonly api: ApiName;
  readonly method: string;
  readonly need: RequiredPermissions<GrpcRequest>;
  /** See `GrpcApi.acceptOutdatedUsers`. */
  readonly acceptsOutdatedUsers: boolean;
  /** See `GrpcApi.auditOf`. */
  readonly isAudited: boolean;
  /** See `GrpcAudit.isChange`. */
  readonly isChange: boolean;
}

const NO_PERMISSIONS: readonly Permission[] = [];
const NO_BYTES = Buffer.alloc(0);
const DATE_HEADER = 'x-mq-date-time';

/** A gRPC call, or one message of its stream. */
export class GrpcAuthRequest extends CheckedRequest implements GrpcRequest {
  readonly api: ApiName;
  readonly method: string;
  readonly needsBroker: boolean;
  readonly isBroker: boolean;
  readonly context: CallContext;
  readonly #apiMethod: GrpcApiMethod;
  #bytes: Buffer | null;
  #forwardedName: string | null = null;
  #permissions: readonly Permission[] | null = null;

  /** @param request null when a request stream opens, before its first message */
  constructor(
    checker: RequestChecker,
    apiMethod: GrpcApiMethod,
    context: CallContext,
    request: Buffer | null,
  ) {
    super(checker);
    const signature = context.header(SIGNATURE_HEADER);
    this.api = apiMethod.api;
    this.method = apiMethod.method;
    const isForwarded = context.header(FORWARDED_HEADER) !== null;
    this.needsBroker = apiMethod.need === 'broker' || isForwarded;
    this.isBroker =
      context instanceof BundledContext ||
      (context.lacksNodeCertificate !== true &&
        (this.needsBroker || signature !== null) &&
        checker.verifySignature(signature ?? '', signedTextOfCall(context), request));
    this.#apiMethod = apiMethod;
    if (this.isBroker)
      this.identity =
        context.header(FORWARDED_USER_HEADER) ?? (isForwarded ? NO_IDENTITY : BROKER_IDENTITY);
    this.acceptsOutdatedUsers = apiMethod.acceptsOutdatedUsers;
    this.context = context;
    this.#bytes = request;
  }

  get bytes(): Buffer {
    return this.#bytes!;
  }

  get address(): string {
    const { context } = this;
    return (this.isBroker ? context.header(FORWARDED_PEER_HEADER) : null) ?? context.peer;
  }

  get claimedUser(): string {
    if (this.isBroker) return (this.#forwardedName ??= nameIn(this.identity));
    return parseAuthorization(this.context.header('authorization') ?? '').userName;
  }

  get clientId(): string {
    return this.context.header('x-mq-client-id')?.trim() ?? '';
  }

  get connection(): ClientConnection | null {
    return this.context.connection ?? null;
  }

  override get copyNote(): string {
    return this.context.header(COPY_HEADER) ?? '';
  }

  override get isPublic(): boolean {
    return this.#apiMethod.need === 'anyone';
  }

  override get isAudited(): boolean {
    return this.#apiMethod.isAudited;
  }

  override get isChange(): boolean {
    return this.#apiMethod.isChange;
  }

  override get signatureKey(): readonly [string, string] | null {
    const header = this.context.header('authorization');
    return header === null ? null : [header, this.context.header(DATE_HEADER) ?? ''];
  }

  /** Reuses this object for the next message of the same stream. */
  next(message: Buffer): void {
    this.#bytes = message;
    this.#permissions = null;
  }

  /** Keeps only the permissions of the last message, so that an idle stream does not hold its bytes. */
  dropMessage(): void {
    this.#permissions ??= NO_PERMISSIONS;
    this.#bytes = NO_BYTES;
  }

  isSignedWith(password: string): boolean {
    const [header, date] = this.signatureKey ?? ['', ''];
    return isGrpcSignature(password, date, parseAuthorization(header).signature);
  }

  credentials(): Readonly<Record<string, string>> {
    const names = ['authorization', DATE_HEADER, 'x-mq-session-token'];
    return this.context.header('authorization') === null ? {} : pick(this.context.headers(), names);
  }

  permissions(): readonly Permission[] {
    const { need } = this.#apiMethod;
    if (typeof need === 'string' || this.#bytes === null) return NO_PERMISSIONS;
    return (this.#permissions ??= need(this));
  }
}

function signedTextOfCall(context: CallContext): string {
  return signedTextOf(context.path, (name) => context.header(name));
}

const remotingNames = new Map<number, keyof typeof requestCode>();
for (const [name, code] of Object.entries(requestCode) as [keyof typeof requestCode, number][]) {
  // A compact header has 16 bits for the code.
  remotingNames.set(code, name).set(code & 0xffff, name);
}

/** @throws MqError for a malformed request */
export function permissionsOfFrame(request: Frame): readonly Permission[] {
  const name = remotingNames.get(request.code);
  return (name === undefined ? UNKNOWN_REQUEST_PERMISSIONS : REMOTING_PERMISSIONS[name])(request);
}

/** A remoting request. It never comes from a broker: brokers forward requests over gRPC. */
export class RemotingAuthRequest extends CheckedRequest {
  readonly api = 'remoting';
  readonly needsBroker = false;
  readonly isBroker = false;
  readonly clientId = '';
  readonly connection: ClientConnection | null;
  readonly address: string;
  readonly #request: Frame;
  #permissions: readonly Permission[] | null = null;

  constructor(
    checker: RequestChecker,
    request: Frame,
    connection: ClientConnection | null,
    address: string,
  ) {
    super(checker);
    this.#request = request;
    this.connection = connection;
    this.address = address;
  }

  get method(): string {
    return remotingNames.get(this.#request.code) ?? String(this.#request.code);
  }

  get claimedUser(): string {
    return this.#request.fields['AccessKey'] ?? '';
  }

  override get isAudited(): boolean {
    const name = remotingNames.get(this.#request.code);
    return name !== undefined && REMOTING_AUDIT[name] !== null;
  }

  isSignedWith(password: string): boolean {
    return isRemotingSignature(password, this.#request);
  }

  credentials(): Readonly<Record<string, string>> {
    return pick(this.#request.fields, ['AccessKey', 'Signature', 'SecurityToken']);
  }

  permissions(): readonly Permission[] {
    return (this.#permissions ??= permissionsOfFrame(this.#request));
  }
}

type Described =
  | 'api'
  | 'method'
  | 'address'
  | 'isBroker'
  | 'needsBroker'
  | 'claimedUser'
  | 'clientId'
  | 'identity';

/** A caller without a request: a detached caller, or the handshake at the Raft port. */
export class BareAuthRequest extends CheckedRequest {
  declare readonly api: ApiName;
  declare readonly method: string;
  declare readonly address: string;
  declare readonly isBroker: boolean;
  declare readonly needsBroker: boolean;
  declare readonly claimedUser: string;
  declare readonly clientId: string;
  readonly connection = null;

  constructor(checker: RequestChecker, described: Pick<AuthRequest, Described>) {
    super(checker);
    const { api, method, address, isBroker, needsBroker, claimedUser, clientId } = described;
    Object.assign(this, { api, method, address, isBroker, needsBroker, claimedUser, clientId });
    this.identity = described.identity;
  }

  isSignedWith(): boolean {
    return false;
  }

  credentials(): Readonly<Record<string, string>> {
    return {};
  }

  permissions(): readonly Permission[] {
    return NO_PERMISSIONS;
  }
}

function pick(
  values: Readonly<Record<string, string>>,
  names: readonly string[],
): Record<string, string> {
  return Object.fromEntries(Object.entries(values).filter(([name]) => names.includes(name)));
}
