import { type CallContext, type Frame } from '@raftmq/rpc';
import { requestCode } from '@raftmq/protocol';
import { REMOTING_PERMISSIONS, UNKNOWN_REQUEST_PERMISSIONS } from './remoting-permissions.js';
import {
  signedTextOf,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  SIGNATURE_HEADER,
} from './cluster-secret.js';
import { type AuthRequest, type ApiName, type Authorizer } from './authorizer.js';
import { type RequiredPermissions, type Permission } from './permission.js';

/*
 * Adapts gRPC calls and remoting requests to `AuthRequest`. An adapter is created for every call,
 * so credentials and permissions are computed only when a policy asks for them.
 */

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
}

/** A gRPC call, or one message of its stream. */
export class GrpcAuthRequest implements AuthRequest {
  readonly api: ApiName;
  readonly method: string;
  readonly needsBroker: boolean;
  readonly isBroker: boolean;
  readonly #need: RequiredPermissions<GrpcRequest>;
  readonly #context: CallContext;
  #bytes: Buffer | null;

  /** @param request null when a request stream opens, before its first message */
  constructor(
    authorizer: Authorizer,
    apiMethod: GrpcApiMethod,
    context: CallContext,
    request: Buffer | null,
  ) {
    const signature = context.header(SIGNATURE_HEADER);
    this.api = apiMethod.api;
    this.method = apiMethod.method;
    this.needsBroker = apiMethod.need === 'broker' || context.header(FORWARDED_HEADER) !== null;
    this.isBroker =
      (this.needsBroker || signature !== null) &&
      authorizer.verifySignature(signature ?? '', signedTextOfCall(context), request);
    this.#need = apiMethod.need;
    this.#context = context;
    this.#bytes = request;
  }

  get address(): string {
    const context = this.#context;
    return (this.isBroker ? context.header(FORWARDED_PEER_HEADER) : null) ?? context.peer;
  }

  /** Reuses this object for the next message of the same stream. */
  next(message: Buffer): this {
    this.#bytes = message;
    return this;
  }

  credentials(): Readonly<Record<string, string>> {
    const names = ['authorization', 'x-mq-date-time', 'x-mq-session-token'];
    return this.#context.header('authorization') === null
      ? {}
      : pick(this.#context.headers(), names);
  }

  permissions(): readonly Permission[] {
    if (this.#need === 'broker' || this.#bytes === null) return [];
    return this.#need({ bytes: this.#bytes, context: this.#context });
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

/** A remoting request. It never comes from a broker: brokers forward requests over gRPC. */
export class RemotingAuthRequest implements AuthRequest {
  readonly api = 'remoting';
  readonly needsBroker = false;
  readonly isBroker = false;
  readonly address: string;
  readonly #request: Frame;

  constructor(request: Frame, address: string) {
    this.#request = request;
    this.address = address;
  }

  get method(): string {
    return remotingNames.get(this.#request.code) ?? String(this.#request.code);
  }

  credentials(): Readonly<Record<string, string>> {
    return pick(this.#request.fields, ['AccessKey', 'Signature', 'SecurityToken']);
  }

  permissions(): readonly Permission[] {
    const name = remotingNames.get(this.#request.code);
    return (name === undefined ? UNKNOWN_REQUEST_PERMISSIONS : REMOTING_PERMISSIONS[name])(
      this.#request,
    );
  }
}

function pick(
  values: Readonly<Record<string, string>>,
  names: readonly string[],
): Record<string, string> {
  return Object.fromEntries(Object.entries(values).filter(([name]) => names.includes(name)));
}
