import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { loadSync, type MessageTypeDefinition, type PackageDefinition } from '@grpc/proto-loader';
import { errorText, MqError } from '@raftmq/base';
import { wireCheckOf } from './wire-check.js';

/** Where the `.proto` files are: inside an installed package, or at the top of a checkout. */
export const PROTO_DIRECTORY = [
  join(__dirname, '..', 'proto'),
  join(__dirname, '..', '..', '..', 'proto'),
].find((path, i, paths) => i === paths.length - 1 || existsSync(path))!;

const LOADER_OPTIONS = {
  keepCase: false,
  longs: Number,
  defaults: true,
  oneofs: true,
  includeDirs: [PROTO_DIRECTORY],
};

/** How one method is called, with both codecs. */
export interface ProtoMethod {
  /** As in `:path`: `/package.Service/Method`. */
  readonly path: string;
  readonly name: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly request: MessageCodec<object>;
  readonly response: MessageCodec<object>;
}

/** Encodes and decodes one message type. `decode` throws a plain Error for malformed bytes. */
export interface MessageCodec<T> {
  encode(message: T): Buffer;
  /** `bytes` fields are views of `bytes`. */
  decode(bytes: Buffer): T;
}

const loaded = new Map<string, PackageDefinition>();

/**
 * Loads one `.proto` file under `proto/` with its imports, once per process.
 *
 * All files use the same options: keys are camelCase, and 64-bit integers and enums are numbers.
 * Absent fields get their defaults ('', 0, false, [], and null for messages), except `optional`
 * fields and oneof members, which stay absent. Each oneof adds a key with its own name, whose value
 * is the name of the member that is present.
 *
 * @throws MqError CONFIG_INVALID if the file is missing or cannot be parsed
 */
export function loadProto(file: string): PackageDefinition {
  const known = loaded.get(file);
  if (known !== undefined) return known;
  const path = join(PROTO_DIRECTORY, file);
  if (!existsSync(path)) {
    throw new MqError('CONFIG_INVALID', `${path} is missing: install RaftMQ again`);
  }
  try {
    const definition = loadSync(file, LOADER_OPTIONS);
    loaded.set(file, definition);
    return definition;
  } catch (error) {
    throw new MqError('CONFIG_INVALID', `cannot read ${path}: ${errorText(error)}`, {
      cause: error,
    });
  }
}

/**
 * The file that declares a service or message: `apache/rocketmq/v2/service.proto` for
 * `apache.rocketmq.v2.X`, and `<owner>/<name>/v1/<name>.proto` for `<owner>.<name>.v1.X`.
 */
export function fileOf(fullName: string): string {
  const parts = fullName.split('.').slice(0, 3);
  const file = parts[0] === 'apache' ? 'service' : parts[1]!;
  return `${parts.join('/')}/${file}.proto`;
}

const services = new Map<string, ReadonlyMap<string, ProtoMethod>>();

/**
 * All methods of a service by full name, such as `raftmq.namesrv.v1.NameServer`.
 * @throws MqError CONFIG_INVALID when `proto/` has no such service
 */
export function loadService(fullName: string): ReadonlyMap<string, ProtoMethod> {
  const known = services.get(fullName);
  if (known !== undefined) return known;
  const definition = loadProto(fileOf(fullName))[fullName];
  if (definition === undefined || 'format' in definition) {
    throw new MqError('CONFIG_INVALID', `proto/ has no service ${fullName}`);
  }
  const methods = new Map<string, ProtoMethod>();
  for (const [name, method] of Object.entries(definition)) {
    methods.set(name, {
      path: method.path,
      name,
      requestStream: method.requestStream,
      responseStream: method.responseStream,
      request: codecOf(method.requestType),
      response: codecOf(method.responseType),
    });
  }
  services.set(fullName, methods);
  return methods;
}

/**
 * The generic codec of a message, by its full name, such as `apache.rocketmq.v2.Settings`. The type
 * `T` is not checked.
 *
 * @throws MqError CONFIG_INVALID if `proto/` has no such message
 */
export function loadMessage<T extends object>(fullName: string): MessageCodec<T> {
  const definition = loadProto(fileOf(fullName))[fullName];
  if (definition === undefined || !('serialize' in definition)) {
    throw new MqError('CONFIG_INVALID', `proto/ has no message ${fullName}`);
  }
  return codecOf(definition as MessageTypeDefinition<object, object>) as MessageCodec<T>;
}

const codecs = new WeakMap<object, MessageCodec<object>>();

/** The generic codec of a message type, with a wire format check that the library lacks. */
function codecOf(definition: MessageTypeDefinition<object, object>): MessageCodec<object> {
  const known = codecs.get(definition.type);
  if (known !== undefined) return known;
  const { serialize, deserialize } = definition;
  const check = wireCheckOf(definition.type);
  const codec: MessageCodec<object> = {
    encode: serialize,
    decode(bytes) {
      check(bytes);
      return deserialize(bytes);
    },
  };
  codecs.set(definition.type, codec);
  return codec;
}
