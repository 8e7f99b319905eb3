import { connect, type Socket } from 'node:net';
import {
  decodeStoredMessage,
  encodeSendPart,
  fieldsResponse,
  requestCode,
  SUCCESS,
  type StoredMessage,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type Frame, type FrameContent } from '@raftmq/rpc';

export type Fields = Readonly<Record<string, string | number | boolean>>;
export type RequestName = keyof typeof requestCode;

/** A request; a body that is no Buffer goes as JSON. */
export function requestOf(
  name: RequestName,
  fields: Fields = {},
  body: object = Buffer.alloc(0),
): FrameContent {
  return {
    ...fieldsResponse(fields),
    code: requestCode[name],
    body: Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body)),
  };
}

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

/** The messages in a body. */
export function messagesIn({ body }: Frame): StoredMessage[] {
  const messages: StoredMessage[] = [];
  for (let at = 0; at < body.length; at += body.readInt32BE(at))
    messages.push(decodeStoredMessage(body.subarray(at)));
  return messages;
}

/** One connection that speaks the classic protocol, frame by frame. It answers what it is asked with success. */
export class TestRemotingClient {
  /** Requests of the server. */
  readonly asked: Frame[] = [];
  readonly socket: Socket;
  readonly #waiting = new Map<number, (response: Frame | null) => void>();
  #bytes = Buffer.alloc(0);
  #opaque = 0;

  constructor(address: string) {
    const [host, port] = address.split(':');
    this.socket = connect({ host: host!, port: Number(port), noDelay: true });
    this.socket.on('data', (bytes: Buffer) => this.#read(bytes));
    this.socket.on('error', () => undefined);
    this.socket.on('close', () => this.#waiting.forEach((settle) => settle(null)));
  }

  /** Uses the two kinds of header in turn. */
  async call(...request: Parameters<typeof requestOf>): Promise<Frame> {
    const opaque = ++this.#opaque;
    this.socket.write(
      encodeFrame(requestOf(...request), { opaque, flag: 0, compact: opaque % 2 === 0 }),
    );
    const response = await new Promise<Frame | null>((settle) => this.#waiting.set(opaque, settle));
    this.#waiting.delete(opaque);
    if (response === null)
      throw new Error(`the connection ended before ${request[0]} was answered`);
    return response;
  }

  /** A call that has to succeed. */
  async ok(...request: Parameters<typeof requestOf>): Promise<Frame> {
    const response = await this.call(...request);
    if (response.code !== 0)
      throw new Error(`${request[0]}: code ${response.code}, ${response.remark}`);
    return response;
  }

  async json(...request: Parameters<typeof requestOf>): Promise<unknown> {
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

  #read(bytes: Buffer): void {
    this.#bytes = Buffer.concat([this.#bytes, bytes]);
    while (this.#bytes.length >= 4 && this.#bytes.length >= 4 + this.#bytes.readInt32BE()) {
      const frame = decodeFrame(this.#bytes.subarray(0, 4 + this.#bytes.readInt32BE()))!;
      this.#bytes = this.#bytes.subarray(frame.sizeBytes);
      if (frame.flag === 1) this.#waiting.get(frame.opaque)?.(frame);
      else this.asked.push(frame);
      if (frame.flag === 0) this.socket.write(encodeFrame(SUCCESS, { ...frame, flag: 1 }));
    }
  }
}
