/* Runs one variant of a request on its own connection, topic and group. */
import { EventEmitter, once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { parseHostPort } from '@raftmq/base';
import { requestCode, responseCode, type RequestName } from '@raftmq/protocol';
import { decodeFrame, encodeFrame, frameFlag, type Frame } from '@raftmq/rpc';
import { encodeRequest, HEADER, type Request, type Tree, type Variant } from './variants.js';

/** The broker under test. It is named `broker-a`, creates topics on demand, and has {@link DELAY_LEVELS}. */
export interface Target {
  readonly address: string;
  /** How long to wait for a response, and for a message that must arrive. */
  readonly timeoutMs: number;
  /** Whether it refuses a new invisible time for an acknowledged message. RocketMQ delivers it again. */
  readonly knowsAcknowledged: boolean;
}

/** A first retry uses level 3. */
export const DELAY_LEVELS = '1s 1h 1s 1s';
/** That of the Java client 5.5.0. */
const VERSION = 513;
/** What a Java push consumer with default settings reports about itself. */
const RUNNING_INFO = { properties: { maxReconsumeTimes: '-1', consumeMessageBatchMaxSize: '1' } };

export class Trial {
  /** The name of its topic, its groups and its client. */
  readonly name: string;
  readonly target: Target;
  /** The complete request and the response to its variant, once {@link vary} has them. */
  request: Request | null = null;
  response: Frame | null = null;
  readonly #variant: Variant;
  readonly #socket: Socket;
  readonly #responses = new EventEmitter();
  #received = Buffer.alloc(0);
  #opaque = 0;

  constructor(target: Target, name: string, variant: Variant) {
    this.target = target;
    this.name = name;
    this.#variant = variant;
    this.#socket = connect({ ...parseHostPort(target.address), noDelay: true });
    this.#socket.on('data', (bytes: Buffer) => this.#read(bytes));
    // The open request then times out.
    this.#socket.on('error', () => undefined);
  }

  /** Sends the variant of the request under test. */
  async vary(name: RequestName, header: Tree, body: Request['body'] = ''): Promise<Frame> {
    this.request = this.#requestOf(name, header, body);
    return (this.response = await this.#invoke(this.#variant.apply(this.request)));
  }

  /** Sends a complete request, and returns the response, whatever its code. */
  call(name: RequestName, header: Tree, body: Request['body'] = ''): Promise<Frame> {
    return this.#invoke(this.#requestOf(name, header, body));
  }

  /** Like {@link call}, but throws unless the response is SUCCESS. */
  async ok(name: RequestName, header: Tree, body?: Request['body']): Promise<Frame> {
    const response = await this.call(name, header, body);
    if (response.code === responseCode.SUCCESS) return response;
    throw new Error(`${name} failed with code ${response.code}: ${response.remark}`);
  }

  close(): void {
    this.#socket.destroy();
  }

  #requestOf(name: RequestName, header: Tree, body: Request['body']): Request {
    const frame = {
      code: requestCode[name],
      extFields: HEADER,
      flag: 0,
      language: 'JAVA',
      opaque: ++this.#opaque,
      serializeTypeCurrentRPC: 'JSON',
      version: VERSION,
    };
    return { frame, header, body };
  }

  /** Only one request is open at a time. */
  async #invoke(request: Request): Promise<Frame> {
    this.#socket.write(encodeRequest(request));
    const signal = AbortSignal.timeout(this.target.timeoutMs);
    return ((await once(this.#responses, 'frame', { signal })) as [Frame])[0];
  }

  #read(bytes: Buffer): void {
    this.#received = Buffer.concat([this.#received, bytes]);
    while (this.#received.length >= 4) {
      const sizeBytes = 4 + this.#received.readUInt32BE(0);
      if (this.#received.length < sizeBytes) return;
      const frame = decodeFrame(this.#received.subarray(0, sizeBytes))!;
      this.#received = this.#received.subarray(sizeBytes);
      if ((frame.flag & frameFlag.RESPONSE) !== 0) this.#responses.emit('frame', frame);
      else if (frame.code === requestCode.GET_CONSUMER_RUNNING_INFO) {
        const body = Buffer.from(JSON.stringify(RUNNING_INFO));
        const framing = { ...frame, flag: frameFlag.RESPONSE };
        this.#socket.write(encodeFrame({ code: responseCode.SUCCESS, body }, framing));
      }
    }
  }
}
