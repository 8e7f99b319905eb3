/*
 * The remoting client of `raftmq migrate`, the chaos tool and the integration tests. It sends
 * requests by their RocketMQ names to one broker or NameServer, of RaftMQ or of Apache RocketMQ.
 * Connections and framing belong to the transport in `@raftmq/rpc`.
 */

import { MqError } from '@raftmq/base';
import { type Frame, type FrameContent, type RemotingClient } from '@raftmq/rpc';
import {
  decodeStoredMessage,
  storedSizeBytes,
  type StoredMessage,
} from '../stored/stored-fields.js';
import { migrationRequestCode, requestCode, responseCode } from './codes.js';
import { fieldsResponse } from './values.js';

export type RequestName = keyof typeof requestCode;
const SENT_CODES = { ...requestCode, ...migrationRequestCode };
type SentName = keyof typeof SENT_CODES;
/** The custom header fields of a request. All values are sent as strings. */
export type RequestFields = Readonly<Record<string, string | number | boolean>>;

export interface TypedClientOptions {
  /** The caller owns the transport and closes it. */
  readonly transport: Pick<RemotingClient, 'invoke'>;
  /** `host:port` of the server. */
  readonly address: string;
  /** How long each request waits for its response. */
  readonly timeoutMs: number;
  /** Names the server in errors, for example `broker-a`. */
  readonly name?: string;
}

export interface CallOptions {
  /** A Buffer is sent unchanged, any other object as JSON. */
  readonly body?: object;
  /** Response codes that count as success, in addition to SUCCESS. */
  readonly accepted?: readonly number[];
}

const NO_BODY = Buffer.alloc(0);

/** A client of one server. Every method throws MqError HA_NOT_AVAILABLE without a response. */
export class TypedRemotingClient {
  readonly #options: TypedClientOptions;

  constructor(options: TypedClientOptions) {
    this.#options = options;
  }

  /** Sends a request and returns the response, whatever its code. */
  invoke(name: SentName, fields?: RequestFields, body?: object): Promise<Frame> {
    const { transport, address, timeoutMs } = this.#options;
    return transport.invoke(address, remotingRequest(name, fields, body), timeoutMs);
  }

  /**
   * Sends a request that must succeed.
   *
   * @throws MqError PRECONDITION_FAILED with the server's remark and response code
   */
  async call(
    name: SentName,
    fields?: RequestFields,
    { body, accepted = [] }: CallOptions = {},
  ): Promise<Frame> {
    const response = await this.invoke(name, fields, body);
    const { code, remark } = response;
    if (code === responseCode.SUCCESS || accepted.includes(code)) return response;
    const { name: server = 'the server', address } = this.#options;
    throw new MqError(
      'PRECONDITION_FAILED',
      `${server} at ${address} rejected ${name}: ${remark} (code ${code})`,
    );
  }

  /** Like {@link call}, and parses the body of the response. The type `T` is not checked. */
  async json<T>(name: RequestName, fields?: RequestFields): Promise<T> {
    return parseJsonBody<T>(await this.call(name, fields));
  }
}

/** Builds a request. A `body` that is not a Buffer is sent as JSON. */
export function remotingRequest(
  name: SentName,
  fields: RequestFields = {},
  body: object = NO_BODY,
): FrameContent {
  return {
    ...fieldsResponse(fields),
    code: SENT_CODES[name],
    body: Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body)),
  };
}

/** Parses a JSON body. Accepts the numeric keys that RocketMQ writes without quotes. */
export function parseJsonBody<T>({ body }: Frame): T {
  // No match restarts inside a number or an unterminated string, which would take quadratic time.
  const quoted = body
    .toString()
    .replace(/"(?:[^"\\]|\\.)*"?|-?(?<!\d)\d+(?=:)/g, (token) =>
      token.startsWith('"') ? token : `"${token}"`,
    );
  return JSON.parse(quoted) as T;
}

/** Decodes the messages in the body of a pull, pop or query response. */
export function messagesIn(response: Frame): StoredMessage[] {
  return recordsIn(response).map(decodeStoredMessage);
}

/** Splits the body of a pull, pop or query response into views of its stored records. */
function recordsIn({ body }: Frame): Buffer[] {
  const records: Buffer[] = [];
  for (let at = 0; at < body.length;)
    records.push(body.subarray(at, (at += Math.max(1, storedSizeBytes(body, at)))));
  return records;
}
