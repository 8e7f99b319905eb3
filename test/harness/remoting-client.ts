import { type Socket } from 'node:net';
import {
  encodeSendPart,
  messagesIn,
  SUCCESS,
  TypedRemotingClient,
  type RequestFields,
  type RequestName,
  type StoredMessage,
} from '@raftmq/protocol';
import { type ClientCredentials } from '@raftmq/client';
import { RemotingLink, signedRequest, type Frame, type FrameContent } from '@raftmq/rpc';

export type Fields = RequestFields;
/** A body that is not a Buffer is sent as JSON. */
type Request = [name: RequestName, fields?: Fields, body?: object];

/** As long as a test may run, so that only the server closes connections or times out. */
const NO_TIMEOUT_MS = 600_000;

/** The header of a send to queue 0. */
export function sendFields(topic: string, properties: Fields = {}): Fields {
  const i = Object.entries(properties)
    .map(([name, value]) => `${name}\x01${value}\x02`)
    .join('');
  return { a: 'senders', b: topic, d: 4, e: 0, f: 0, g: Date.now(), h: 0, i };
}

/** The header of a pull of everything in queue 0, which does not wait. Group and topic have one name. */
export function pullFields(topic: string): Fields {
  return {
    consumerGroup: topic,
    topic,
    queueId: 0,
    queueOffset: 0,
    maxMsgNums: 32,
    sysFlag: 4,
    commitOffset: 0,
    suspendTimeoutMillis: 20_000,
    subscription: '*',
    subVersion: 1,
    expressionType: 'TAG',
  };
}

/** The heartbeat of a consumer whose group and topic have one name. */
export function heartbeatOf(
  clientID: string,
  topic: string,
  subString = '*',
  expressionType = 'TAG',
): object {
  const subscriptionDataSet = [{ topic, subString, expressionType, subVersion: 1 }];
  return {
    clientID,
    consumerDataSet: [{ groupName: topic, messageModel: 'CLUSTERING', subscriptionDataSet }],
  };
}

/** The body of a batch. */
export function batchOf(bodies: readonly string[]): Buffer {
  return Buffer.concat(
    bodies.map((body) =>
      encodeSendPart({ flag: 0, body: Buffer.from(body), properties: new Map() }),
    ),
  );
}

/**
 * The typed client on one connection that is never reopened. It connects on first use, because
 * servers close a connection that stays silent. Responds to the server with SUCCESS.
 */
export class TestRemotingClient {
  /** The requests that the server has sent. */
  readonly asked: Frame[] = [];
  /** The response to requests from the server. */
  respond = (): FrameContent => SUCCESS;
  readonly #client: TypedRemotingClient;
  readonly #address: string;
  #link: RemotingLink | undefined;

  constructor(address: string, credentials?: ClientCredentials) {
    let requests = 0;
    this.#address = address;
    this.#client = new TypedRemotingClient({
      // Alternates between JSON and binary headers, so that every test covers both.
      transport: {
        invoke: (_address, request, timeoutMs) =>
          this.#connect().invoke(
            credentials === undefined ? request : signedRequest(request, credentials),
            timeoutMs,
            ++requests % 2 === 0,
          ),
      },
      address,
      timeoutMs: NO_TIMEOUT_MS,
    });
  }

  /** For tests that write raw bytes or close the connection. */
  get socket(): Socket {
    return this.#connect().socket;
  }

  close(): void {
    this.#link?.socket.destroy();
  }

  #connect(): RemotingLink {
    return (this.#link ??= new RemotingLink(this.#address, {
      idleMs: NO_TIMEOUT_MS,
      handler: (request) => {
        this.asked.push(request);
        return Promise.resolve(this.respond());
      },
    }));
  }

  /** Returns the response, whatever its code. */
  call(...request: Request): Promise<Frame> {
    return this.#client.invoke(...request);
  }

  /** Throws unless the response is SUCCESS. */
  ok(...[name, fields, body = Buffer.alloc(0)]: Request): Promise<Frame> {
    return this.#client.call(name, fields, { body });
  }

  /** Accepts only standard JSON, unlike the typed client. */
  async json(...request: Request): Promise<unknown> {
    return JSON.parse((await this.ok(...request)).body.toString());
  }

  send(
    topic: string,
    body: string | Buffer,
    properties: Fields = {},
    more: Fields = {},
  ): Promise<Frame> {
    return this.ok(
      'SEND_MESSAGE_V2',
      { ...sendFields(topic, properties), ...more },
      Buffer.from(body),
    );
  }

  /** Waits for messages. */
  async pull(topic: string, more: Fields = {}): Promise<StoredMessage[]> {
    return messagesIn(await this.ok('PULL_MESSAGE', { ...pullFields(topic), sysFlag: 6, ...more }));
  }
}
