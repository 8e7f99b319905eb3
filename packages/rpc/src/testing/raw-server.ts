import { createServer, type AddressInfo, type Server } from 'node:net';
import { waitFor } from '@raftmq/base/testing';
import { RESPONSE_OK, RESPONSE_START } from '../server/response-blocks.js';
import { frameFlag, frameType, PREFACE } from '../http2/frames/protocol.js';
import { settingsFrame } from '../http2/frames/settings.js';
import { grpcMessage, rawFrame, RawPeer, type ReceivedFrame } from './raw-peer.js';

/** HEADERS with these fields, none of which the client is to keep. */
export function headers(streamId: number, block: Buffer, ends = false): Buffer {
  const flags = frameFlag.END_HEADERS | (ends ? frameFlag.END_STREAM : 0);
  return rawFrame(frameType.HEADERS, flags, streamId, block);
}

/** A complete response with one message. */
export function responseFrames(streamId: number, body: Buffer | string): Buffer {
  return Buffer.concat([
    headers(streamId, RESPONSE_START),
    rawFrame(frameType.DATA, 0, streamId, grpcMessage(body)),
    headers(streamId, RESPONSE_OK, true),
  ]);
}

/** A server that says what its test wants, to one connection after another. */
export class RawServer {
  readonly peers: RawPeer[] = [];
  /** The first bytes sent on each connection. */
  greeting: Buffer = settingsFrame([]);
  /** Is asked about each new connection. */
  welcome: (peer: RawPeer) => void = () => undefined;
  readonly #server: Server;

  static async start(host = '127.0.0.1', port = 0): Promise<RawServer> {
    const raw = new RawServer();
    await new Promise<void>((resolve) => raw.#server.listen(port, host, resolve));
    return raw;
  }

  private constructor() {
    this.#server = createServer({ noDelay: true }, (socket) => {
      const peer = new RawPeer(socket, PREFACE.length);
      this.peers.push(peer);
      if (this.greeting.length > 0) peer.send(this.greeting);
      this.welcome(peer);
    });
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** Waits for the connection with this index. */
  peer(index: number): Promise<RawPeer> {
    return waitFor(() => this.peers[index], `connection ${index}`);
  }

  async close(): Promise<void> {
    for (const { socket } of this.peers) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

/** Waits until this call has come. */
export function requested(peer: RawPeer, streamId: number): Promise<unknown> {
  const fits = (frame: ReceivedFrame): boolean =>
    frame.type === frameType.HEADERS && frame.streamId === streamId;
  return peer.frame(`the call ${streamId}`, fits);
}

/** Calls in the order in which they came. */
export function callIds(peer: RawPeer): number[] {
  return peer.frames
    .filter(({ type }) => type === frameType.HEADERS)
    .map(({ streamId }) => streamId);
}

/** Waits until the client has reacted to all frames sent so far. */
export async function settle(peer: RawPeer): Promise<void> {
  const opaque = Buffer.from(`settle${String(peer.frames.length % 100).padStart(2, '0')}`);
  peer.send(rawFrame(frameType.PING, 0, 0, opaque));
  const { ACK } = frameFlag;
  await peer.frame('PING', ({ flags, payload }) => flags === ACK && payload.equals(opaque));
}
