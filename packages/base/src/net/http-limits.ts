/* What HTTP/1 adds to the limits of a port: pipelined requests, and responses that are not read. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer, type ServerOptions } from 'node:https';
import { type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { type PortLimits } from './port-limits.js';

/** The requests of one connection whose responses have not been written yet. */
const REQUESTS_IN_FLIGHT_MAX = 16;
/** A client that waits for each response can seem to have two in flight, but not three. */
const PIPELINED_FROM = 3;
/** One read can hold 3,000 requests, and Node.js parses all that it is given, even after a close. */
const PARSED_AT_ONCE_BYTES = 1024;
const PIECE_BYTES = 16 * 1024;

export interface HttpServerOptions {
  readonly limits: PortLimits;
  readonly handle: (request: IncomingMessage, response: ServerResponse) => void;
  /** The time in which a request must arrive completely. */
  readonly requestTimeoutMs: number;
  /** A larger request, with its headers, closes its connection. Default: the handler limits bodies. */
  readonly requestBytesMax?: number;
  /** Makes it an HTTPS server. */
  readonly https?: ServerOptions | undefined;
  /** Sees each new connection first. It calls `serve` with that socket, or with its TLS socket. */
  readonly route?: (socket: Socket, serve: (socket: Socket) => void) => void;
}

/** Creates an HTTP/1 server whose connections have the limits of a port. */
export function createHttpServer(options: HttpServerOptions): Server {
  const { limits, https, requestTimeoutMs, requestBytesMax = Infinity, route } = options;
  const timeouts = { headersTimeout: requestTimeoutMs, requestTimeout: requestTimeoutMs };
  const server =
    https === undefined ? createServer(timeouts) : createSecureServer({ ...https, ...timeouts });
  const uses = new WeakMap<Socket, { inFlight: number; pipelines: boolean; bytes: number }>();
  const watch = (socket: Socket): void => {
    const use = { inFlight: 0, pipelines: false, bytes: 0 };
    uses.set(socket, use);
    // A TLS socket must be destroyed before its TCP socket, or its parser is freed while it runs.
    limits.closeWith(socket, () => socket.destroy());
    parseInSlices(socket, (sizeBytes) => {
      if ((use.bytes += sizeBytes) > requestBytesMax) limits.close(socket, 'too_large');
    });
  };
  const [accept] = server.listeners('connection') as [(socket: Socket) => void];
  const serve = (socket: Socket): void => {
    accept.call(server, socket);
    if (https === undefined) watch(socket);
  };
  server.off('connection', accept).on('secureConnection', watch);
  server.on('connection', (socket: Socket) => {
    if (!limits.admit(socket)) return;
    if (route === undefined) serve(socket);
    else route(socket, serve);
  });
  // Node.js would respond by itself, past the limits.
  server.on('checkExpectation', ({ socket }) => limits.close(socket, 'requests'));
  server.on('request', (request, response) => {
    const { socket } = request;
    const use = uses.get(socket)!;
    if (++use.inFlight > REQUESTS_IN_FLIGHT_MAX) return limits.close(socket, 'requests');
    use.pipelines ||= use.inFlight >= PIPELINED_FROM;
    use.bytes = 0;
    limits.progressed(socket);
    response.once('close', () => {
      limits.progressed(socket);
      // Otherwise every connection could bring its most requests in every turn of the event loop.
      if (--use.inFlight === 0 && use.pipelines) socket.destroySoon();
    });
    options.handle(request, response);
  });
  return server;
}

/** Gives the input to the HTTP parser in small slices, and none after the socket is destroyed. */
function parseInSlices(socket: Socket, beforeSlice: (sizeBytes: number) => void): void {
  const [parse] = socket.listeners('data') as [(bytes: Buffer) => void];
  // With a new listener for data, the parser no longer reads from the socket's handle by itself.
  socket.off('data', parse).on('data', (bytes: Buffer) => {
    for (let start = 0; start < bytes.length; start += PARSED_AT_ONCE_BYTES) {
      if (start > 0 && socket.isPaused()) return socket.unshift(bytes.subarray(start));
      const slice = bytes.subarray(start, start + PARSED_AT_ONCE_BYTES);
      beforeSlice(slice.length);
      if (socket.destroyed) return;
      parse(slice);
    }
  });
}

/**
 * A large response body that many clients share, as a stream. A client that does not read then holds
 * one piece of it. If it were written at once, TLS would keep an encrypted copy for each client.
 */
export function inPieces(body: Buffer): Readable {
  let start = 0;
  return new Readable({
    highWaterMark: 0,
    read() {
      this.push(start < body.length ? body.subarray(start, (start += PIECE_BYTES)) : null);
    },
  });
}
