/*
 * The client transport of the remoting protocol: TCP or TLS connections that match responses to
 * requests. It knows no request codes; `TypedRemotingClient` in `@raftmq/protocol` adds them.
 */

import { connect, type Socket } from 'node:net';
import { MqError, parseHostPort } from '@raftmq/base';
import { ByteBudget } from '../http2/message-memory.js';
import { dialerOf, type ClientTls, type TlsDialer } from '../tls/client-tls.js';
import { RemotingConnection, type RemotingHandler } from './connection.js';
import { FRAME_BYTES_MAX, type Frame, type FrameContent } from './frame.js';
import { type Credentials, signedRequest } from './signature.js';

const NOT_SUPPORTED: FrameContent = { code: 3 };
const LIMITS = {
  callsPerConnectionMax: 1_024,
  headerBytesMax: FRAME_BYTES_MAX,
  pendingBytesMax: 8 * FRAME_BYTES_MAX,
  pendingBytesPerConnectionMax: 8 * FRAME_BYTES_MAX,
};
const DEFAULT_IDLE_MS = 60_000;

interface LinkOptions {
  /** Handles requests from the server. The default responds REQUEST_CODE_NOT_SUPPORTED. */
  readonly handler?: RemotingHandler;
  /** The connection closes when no frame arrives for this long. */
  readonly idleMs?: number;
  readonly onClose?: () => void;
  /** Default: plaintext. */
  readonly tls?: ClientTls | TlsDialer | null;
}

/** One connection to a remoting server. It does not reconnect. */
export class RemotingLink {
  readonly socket: Socket;
  readonly #connection: RemotingConnection;

  /** @throws MqError CONFIG_INVALID when `address` is not `host:port` */
  constructor(address: string, options: LinkOptions = {}) {
    const { host, port } = parseHostPort(address, { allowUnbracketedIpv6: true });
    const dialer = dialerOf(options.tls ?? null);
    this.socket = dialer?.dial({ host, port }) ?? connect({ host, port, noDelay: true });
    this.#connection = new RemotingConnection(this.socket, address, {
      handler: options.handler ?? (() => Promise.resolve(NOT_SUPPORTED)),
      limits: { ...LIMITS, idleMs: options.idleMs ?? DEFAULT_IDLE_MS },
      partialMemory: new ByteBudget(FRAME_BYTES_MAX),
      pendingBytes: 0,
      refused: 0,
      left: () => options.onClose?.(),
    });
    this.socket.on('data', (bytes: Buffer) => this.#connection.received(bytes));
  }

  /**
   * Sends a request. A timeout closes the connection.
   *
   * @param compact sends a binary header instead of a JSON header
   * @returns the response, whatever its code
   * @throws MqError HA_NOT_AVAILABLE without a response; the server may have run the request
   */
  async invoke(request: FrameContent, timeoutMs: number, compact = false): Promise<Frame> {
    const response = await this.#connection.invoke(request, timeoutMs, compact);
    if (response !== null) return response;
    const { errored, destroyed } = this.socket;
    const reason =
      errored?.message ?? (destroyed ? 'connection closed' : `timed out after ${timeoutMs} ms`);
    this.socket.destroy();
    throw new MqError('HA_NOT_AVAILABLE', `${this.#connection.peer} does not respond (${reason})`);
  }
}

interface RemotingClientOptions {
  /** Signs every request. Default: requests are not signed. */
  readonly credentials?: Credentials | null;
  /** Default: plaintext. */
  readonly tls?: ClientTls | null;
}

/** Keeps one connection to each server, and connects or reconnects when a request needs it. */
export class RemotingClient {
  readonly #links = new Map<string, RemotingLink>();
  readonly #options: RemotingClientOptions;
  readonly #tls: TlsDialer | null;
  #isClosed = false;

  constructor(options: RemotingClientOptions = {}) {
    this.#options = options;
    this.#tls = dialerOf(options.tls ?? null);
  }

  /** Sends a request to the server at `host:port`; see {@link RemotingLink.invoke}. */
  async invoke(address: string, request: FrameContent, timeoutMs: number): Promise<Frame> {
    if (this.#isClosed) throw new MqError('HA_NOT_AVAILABLE', 'the client is closed');
    let link = this.#links.get(address);
    if (link === undefined) {
      link = new RemotingLink(address, {
        tls: this.#tls,
        onClose: () => this.#links.delete(address),
      });
      this.#links.set(address, link);
    }
    const { credentials } = this.#options;
    return link.invoke(credentials ? signedRequest(request, credentials) : request, timeoutMs);
  }

  /** Closes all connections. Requests in flight and later requests fail. */
  close(): void {
    this.#isClosed = true;
    for (const { socket } of this.#links.values()) socket.destroy();
  }
}
