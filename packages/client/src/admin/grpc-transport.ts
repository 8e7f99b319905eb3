/*
 * The transport of the admin client: calls of `raftmq.admin.v1.Admin` over `@grpc/grpc-js`
 * (docs/internals/adr/0028-admin-client-on-grpc-js.md). This is the only product file that uses the library.
 * It is loaded by the first call, so programs that only produce or consume never load it.
 * Every failed call is reported as an `RpcError`. Caller: `AdminCalls`.
 */
import { type Socket } from 'node:net';
import type * as Grpc from '@grpc/grpc-js';
import { MqError, parseHostPort } from '@raftmq/base';
import {
  type CallSigner,
  ClientDialer,
  type ClientTls,
  loadService,
  type ProtoMethod,
  RpcError,
  rpcStatusName,
} from '@raftmq/rpc';
import { type CallHeaders } from '../headers.js';
import { decodeResponse } from './long-lists.js';
import { HandshakeError } from './refusal.js';

const SERVICE = 'raftmq.admin.v1.Admin';

const CHANNEL_OPTIONS: Grpc.ChannelOptions = {
  // Message queries and backups exceed the default limit of 4 MiB.
  'grpc.max_receive_message_length': -1,
  'grpc-node.flow_control_window': 4 * 1024 * 1024,
  // Producers and consumers ignore `http_proxy` and its relatives, so the admin client does too.
  'grpc.enable_http_proxy': 0,
  // Without this, every host name also causes a DNS query for a TXT record.
  'grpc.service_config_disable_resolution': 1,
  // Channels do not share connections, so a new channel does not inherit a reconnect backoff.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_channelz': 0,
  // Detects a dead connection during a long call, such as the snapshot of a backup.
  'grpc.keepalive_time_ms': 60_000,
  'grpc.keepalive_timeout_ms': 20_000,
};

/** How grpc-js words a failure to connect; the first group is the cause. */
const CONNECT_FAILURE =
  /^(?:No connection established\. Last error: (?:Error: )?|(?=Name resolution failed))(.*?)\.?(?: Resolution note:.*)?$/s;

/** The causes that grpc-js reports when the server closes the connection or is not HTTP/2. */
const HANDSHAKE_FAILURE = /^(Failed to connect|Protocol error)\b/;

/** These codes do not prove that a server runs: a proxy without one also resets the connection. */
const SOCKET_ERROR = /^(E[A-Z]+)?$/;

let library: typeof Grpc | undefined;

function grpc(): typeof Grpc {
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- loaded on first use
  return (library ??= require('@grpc/grpc-js') as typeof Grpc);
}

/** Keeps one grpc-js client per broker address. The owner must close it. */
export class GrpcTransport {
  readonly #tls: ClientDialer | null;
  readonly #headers: CallHeaders;
  readonly #sign: CallSigner | undefined;
  readonly #clients = new Map<string, Grpc.Client>();
  readonly #sockets = new Set<Socket>();
  /** By address: the message of the last TLS handshake that the server took part in, if it failed. */
  readonly #handshakeFailures = new Map<string, string>();
  #closed = false;

  constructor(tls: ClientTls | null, headers: CallHeaders, sign?: CallSigner) {
    this.#sign = sign;
    this.#tls = tls === null ? null : new ClientDialer(tls);
    this.#headers = headers;
  }

  /** Calls a unary method. */
  unary(address: string, method: string, request: object, timeoutMs: number): Promise<object> {
    return new Promise((resolve, reject) => {
      this.#client(address).makeUnaryRequest(
        ...this.#arguments(method, request, timeoutMs),
        (error, response) =>
          error === null ? resolve(response!) : reject(this.#toRpcError(address, error)),
      );
    });
  }

  /** Calls a server-streaming method. Leaving the loop early cancels the call. */
  async *stream(
    address: string,
    method: string,
    request: object,
    timeoutMs: number,
  ): AsyncIterable<object> {
    const call = this.#client(address).makeServerStreamRequest(
      ...this.#arguments(method, request, timeoutMs),
    );
    try {
      yield* call as AsyncIterable<object>;
    } catch (error) {
      throw this.#toRpcError(address, error as Grpc.ServiceError);
    } finally {
      // A cancelled call emits an error, which would otherwise be unhandled.
      call.on('error', () => undefined).cancel();
    }
  }

  /** Closes all connections. Calls that are in flight fail. */
  close(): void {
    this.#closed = true;
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
    // grpc-js leaves a connection open if it is in its TLS handshake or the server is stalled.
    for (const socket of this.#sockets) socket.destroy();
  }

  #client(address: string): Grpc.Client {
    if (this.#closed) throw new MqError('PRECONDITION_FAILED', 'the client is closed');
    const { Client, connectivityState } = grpc();
    const existing = this.#clients.get(address);
    if (existing !== undefined) {
      const state = existing.getChannel().getConnectivityState(false);
      if (state !== connectivityState.TRANSIENT_FAILURE) return existing;
      // A new channel connects at once, so a restarted broker is reachable without a backoff.
      existing.close();
    }
    const client = new Client(`dns:${address}`, this.#credentials(address), CHANNEL_OPTIONS);
    this.#clients.set(address, client);
    return client;
  }

  #arguments(name: string, request: object, timeoutMs: number) {
    const method: ProtoMethod = loadService(SERVICE).get(name)!;
    const nowMs = Date.now();
    const metadata = new (grpc().Metadata)();
    const own = this.#headers.at(nowMs);
    const headers = this.#sign?.(method.path, own, method.request.encode(request)) ?? own;
    for (const [key, value] of Object.entries(headers)) metadata.set(key, value);
    return [
      method.path,
      (message: object) => method.request.encode(message),
      (bytes: Buffer) => decodeResponse(name, method.response, bytes),
      request,
      metadata,
      { deadline: nowMs + timeoutMs },
    ] as const;
  }

  /**
   * Credentials that set up each connection with `#secure`. The built-in TLS credentials read the
   * root certificates only once, and send an IP address as the server name, which TLS forbids.
   */
  #credentials(address: string): Grpc.ChannelCredentials {
    const { CallCredentials, ChannelCredentials } = grpc();
    const isSecure = this.#tls !== null;
    const connector: Grpc.experimental.SecureConnector = {
      connect: async (socket) => ({
        socket: await this.#secure(address, socket),
        secure: isSecure,
      }),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => undefined,
    };
    return new (class extends ChannelCredentials {
      _isSecure = (): boolean => isSecure;
      _equals = (other: Grpc.ChannelCredentials): boolean => other === this;
      _createSecureConnector = (): Grpc.experimental.SecureConnector => connector;
    })();
  }

  /** Registers a new connection for `close`, and performs the TLS handshake if TLS is on. */
  async #secure(address: string, socket: Socket): Promise<Socket> {
    if (this.#closed) throw new Error('the client is closed');
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    if (this.#tls === null) return socket;
    const { host } = parseHostPort(address);
    const secured = this.#tls.dial({ socket, host, ALPNProtocols: ['h2'] });
    return new Promise((resolve, reject) => {
      secured.once('secureConnect', () => resolve(secured)).on('error', reject);
      secured.once('error', ({ code = '', message }: NodeJS.ErrnoException) => {
        if (!SOCKET_ERROR.test(code)) this.#handshakeFailures.set(address, message);
      });
    });
  }

  #toRpcError(address: string, error: Grpc.ServiceError): RpcError {
    const { code, details } = error;
    const status = rpcStatusName(code);
    const options = { cause: error, neverBegun: CONNECT_FAILURE.test(details) };
    // grpc-js keeps only the text of an error that ends a connection attempt.
    const handshake = this.#handshakeFailures.get(address);
    const Failure =
      handshake !== undefined && details.includes(handshake) ? HandshakeError : RpcError;
    return new Failure(status, describeFailure(address, status, details), options);
  }
}

/** Rewords the failures that grpc-js itself reports, which lack the address and advice. */
function describeFailure(address: string, status: RpcError['status'], details: string): string {
  const cause = CONNECT_FAILURE.exec(details)?.[1];
  if (cause !== undefined) {
    const reason = HANDSHAKE_FAILURE.test(cause)
      ? 'the HTTP/2 handshake failed; check the port, and whether TLS is used there'
      : cause;
    return `cannot connect to ${address}: ${reason}`;
  }
  if (status === 'DEADLINE_EXCEEDED') return `${address} did not respond in time`;
  if (status === 'CANCELLED' || details.startsWith('Received HTTP status'))
    return `the call to ${address} failed: ${details}`;
  return details;
}
