import { type CallContext, type Frame } from '@raftmq/rpc';
import { requestCode } from '@raftmq/protocol';
import { CLASSIC_NEEDS, UNKNOWN_NEED } from './classic-needs.js';
import {
  callWords,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  SIGNATURE_HEADER,
} from './cluster-secret.js';
import { type Attempt, type DoorName, type Gate } from './gate.js';
import { type Need, type Permission } from './permission.js';

/* What the calls of each protocol are to the gate. One is made for every call: all that takes work waits until it is asked for. */

/** A request of a gRPC call, or one message of its stream. */
export interface GrpcRequest {
  readonly bytes: Buffer;
  readonly context: CallContext;
}

/** A method of a gRPC service, to the gate. */
export interface GrpcEntrance {
  readonly door: DoorName;
  readonly method: string;
  readonly need: Need<GrpcRequest>;
}

/** A gRPC call, or one message of its stream. */
export class GrpcAttempt implements Attempt {
  readonly door: DoorName;
  readonly method: string;
  readonly needsBroker: boolean;
  readonly isBroker: boolean;
  readonly #need: Need<GrpcRequest>;
  readonly #context: CallContext;
  #bytes: Buffer | null;

  /** @param request null = a stream of requests opens */
  constructor(gate: Gate, entrance: GrpcEntrance, context: CallContext, request: Buffer | null) {
    const signature = context.header(SIGNATURE_HEADER);
    this.door = entrance.door;
    this.method = entrance.method;
    this.needsBroker = entrance.need === 'broker' || context.header(FORWARDED_HEADER) !== null;
    this.isBroker =
      (this.needsBroker || signature !== null) &&
      gate.believes(signature ?? '', wordsOf(context), request);
    this.#need = entrance.need;
    this.#context = context;
    this.#bytes = request;
  }

  get address(): string {
    const context = this.#context;
    return (this.isBroker ? context.header(FORWARDED_PEER_HEADER) : null) ?? context.peer;
  }

  /** The caller of the stream goes on with this message. */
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

function wordsOf(context: CallContext): string {
  return callWords(context.path, (name) => context.header(name));
}

const classicNames = new Map<number, keyof typeof requestCode>();
for (const [name, code] of Object.entries(requestCode) as [keyof typeof requestCode, number][]) {
  // A compact header has 16 bits for the code.
  classicNames.set(code, name).set(code & 0xffff, name);
}

/** A classic request. Brokers make none: they pass them on inside a gRPC call. */
export class ClassicAttempt implements Attempt {
  readonly door = 'classic';
  readonly needsBroker = false;
  readonly isBroker = false;
  readonly address: string;
  readonly #request: Frame;

  constructor(request: Frame, address: string) {
    this.#request = request;
    this.address = address;
  }

  get method(): string {
    return classicNames.get(this.#request.code) ?? String(this.#request.code);
  }

  credentials(): Readonly<Record<string, string>> {
    return pick(this.#request.fields, ['AccessKey', 'Signature', 'SecurityToken']);
  }

  permissions(): readonly Permission[] {
    const name = classicNames.get(this.#request.code);
    return (name === undefined ? UNKNOWN_NEED : CLASSIC_NEEDS[name])(this.#request);
  }
}

function pick(
  values: Readonly<Record<string, string>>,
  names: readonly string[],
): Record<string, string> {
  return Object.fromEntries(Object.entries(values).filter(([name]) => names.includes(name)));
}
