import { connect, type Socket } from 'node:net';
import { MqError, parseHostPort } from '@raftmq/base';
import { ByteBudget } from '../http2/message-memory.js';
import { RemotingConnection } from './connection.js';
import { FRAME_BYTES_MAX, type Frame, type FrameContent } from './frame.js';
import { WritePages } from './write-pages.js';

const NOT_SUPPORTED: FrameContent = { code: 3 };
const LIMITS = {
  callsPerConnectionMax: 16,
  pendingBytesMax: 8 * FRAME_BYTES_MAX,
  pendingBytesPerConnectionMax: 8 * FRAME_BYTES_MAX,
  idleMs: 60_000,
};

interface Link {
  readonly socket: Socket;
  readonly connection: RemotingConnection;
}

/** Asks servers by the classic protocol, without TLS: one connection to each, made when it is needed. */
export class RemotingClient {
  readonly #links = new Map<string, Link>();
  #isClosed = false;

  /**
   * @param address `host:port`
   * @returns the answer, whatever its code
   * @throws MqError HA_NOT_AVAILABLE when none came; the server may have acted all the same
   */
  async invoke(address: string, request: FrameContent, timeoutMs: number): Promise<Frame> {
    if (this.#isClosed) throw new MqError('HA_NOT_AVAILABLE', 'the client is closed');
    const { socket, connection } = this.#links.get(address) ?? this.#connect(address);
    const response = await connection.invoke(request, timeoutMs);
    if (response !== null) return response;
    const why =
      socket.errored?.message ?? (socket.destroyed ? 'it hung up' : `waited ${timeoutMs} ms`);
    socket.destroy();
    throw new MqError('HA_NOT_AVAILABLE', `${address} does not answer (${why})`);
  }

  /** Ends all connections, and with them what is under way; later questions fail at once. */
  close(): void {
    this.#isClosed = true;
    for (const { socket } of this.#links.values()) socket.destroy();
  }

  #connect(address: string): Link {
    const { host, port } = parseHostPort(address, { allowUnbracketedIpv6: true });
    const socket = connect({ host, port, noDelay: true });
    const connection = new RemotingConnection(socket, address, {
      handler: () => Promise.resolve(NOT_SUPPORTED),
      limits: LIMITS,
      partialMemory: new ByteBudget(FRAME_BYTES_MAX),
      pages: new WritePages(),
      pendingBytes: 0,
      refused: 0,
      left: () => this.#links.delete(address),
    });
    socket.on('data', (bytes: Buffer) => connection.received(bytes));
    const link = { socket, connection };
    this.#links.set(address, link);
    return link;
  }
}
