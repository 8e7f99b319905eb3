import { errorText, type Logger } from '@raftmq/base';
import {
  decodeRecoverOrphanedTransaction,
  decodeVerifyMessage,
  type MessageTrial,
  OK_STATUS,
  type OrphanedTransaction,
  type ReceivedMessage,
  type Status,
  statusCode,
} from '@raftmq/protocol';
import { type RpcStream } from '@raftmq/rpc';
import { type MessagingRpc, type TelemetryCommand, telemetryCodec } from './messaging-rpc.js';
import { clientLimits } from './options.js';
import { type WireSettings } from './settings.js';

/** The client that owns a session: it supplies the settings and handles the server's commands. */
export interface TelemetryOwner {
  /** The client's current settings. */
  settings(): object;
  received(settings: WireSettings): void;
  /** Handles a transaction check. */
  orphaned(orphan: OrphanedTransaction): void;
  /** Handles a request to verify a message. Never rejects. */
  verify(message: ReceivedMessage): Promise<Status>;
  /** Another member of the group has taken over a lite topic. */
  evicted(liteTopic: string): void;
  /** The response to a request for the stack trace. */
  stack(): string;
}

/**
 * The Telemetry stream to one broker: it sends the client's settings and receives the server's
 * settings and commands. A closed stream is reopened after one second, at the next address if there
 * are several. Unknown commands are ignored.
 */
export class TelemetrySession {
  readonly #rpc: MessagingRpc;
  readonly #owner: TelemetryOwner;
  readonly #logger: Logger;
  #addresses: readonly string[];
  #address = '';
  #stream: RpcStream<Buffer, Buffer> | null = null;
  #reopen: NodeJS.Timeout | null = null;
  #stopped = false;
  #settled: () => void = () => undefined;
  /** Resolves when the server first sends settings or rejects the client. */
  readonly firstResponse: Promise<void>;

  constructor(
    rpc: MessagingRpc,
    addresses: readonly string[],
    owner: TelemetryOwner,
    logger: Logger,
  ) {
    this.#rpc = rpc;
    this.#addresses = addresses;
    this.#owner = owner;
    this.#logger = logger;
    this.firstResponse = new Promise((resolve) => (this.#settled = resolve));
  }

  /** Sets the addresses for the next reconnect. An open stream is kept. */
  moveTo(addresses: readonly string[]): void {
    this.#addresses = addresses;
  }

  /**
   * The addresses for heartbeats. The replica with the stream comes first: it lists the client as a
   * member only while heartbeats arrive, and forwards them to the leader.
   */
  get heartbeatAddresses(): readonly string[] {
    return this.#stream === null
      ? this.#addresses
      : [...new Set([this.#address, ...this.#addresses])];
  }

  open(): void {
    const address = this.#rpc.pool.preferred(this.#addresses)[0];
    if (this.#stopped || address === undefined) return;
    try {
      const stream = this.#rpc.telemetry(address);
      this.#stream = stream;
      this.#address = address;
      stream.listen({
        message: (bytes) => this.#onCommand(bytes),
        closed: (failure) => this.#onClosed(address, failure),
      });
      this.sync();
    } catch (error) {
      this.#onClosed(address, error as Error);
    }
  }

  /** Sends the client's current settings. */
  sync(): void {
    this.#stream?.write(telemetryCodec().encode({ settings: this.#owner.settings() }));
  }

  stop(): void {
    this.#stopped = true;
    if (this.#reopen !== null) clearTimeout(this.#reopen);
    this.#stream?.end();
    this.#stream = null;
    this.#settled();
  }

  #onCommand(bytes: Buffer): void {
    let command: TelemetryCommand;
    try {
      const orphan = decodeRecoverOrphanedTransaction(bytes);
      if (orphan !== null) return this.#owner.orphaned(orphan);
      const trial = decodeVerifyMessage(bytes);
      if (trial !== null) {
        void this.#try(trial);
        return;
      }
      command = telemetryCodec().decode(bytes);
    } catch (error) {
      this.#logger.warn({ error: errorText(error) }, 'invalid telemetry command');
      return;
    }
    const liteTopic = command.notifyUnsubscribeLiteCommand?.liteTopic;
    if (liteTopic !== undefined) return this.#owner.evicted(liteTopic);
    const { status, settings, printThreadStackTraceCommand: print } = command;
    if (print !== null && print !== undefined) {
      const threadStackTrace = { nonce: print.nonce, threadStackTrace: this.#owner.stack() };
      this.#stream?.write(telemetryCodec().encode({ status: OK_STATUS, threadStackTrace }));
      return;
    }
    if (status !== null && status !== undefined && status.code !== statusCode.OK) {
      this.#logger.warn({ code: status.code, text: status.message }, 'settings refused');
    } else if (settings !== null && settings !== undefined) {
      this.#owner.received(settings);
    }
    this.#settled();
  }

  async #try({ message, nonce }: MessageTrial): Promise<void> {
    const stream = this.#stream;
    const status = await this.#owner.verify(message);
    // The broker waits for the response on this stream only.
    if (stream === this.#stream)
      stream?.write(telemetryCodec().encode({ status, verifyMessageResult: { nonce } }));
  }

  #onClosed(address: string, failure: Error | null): void {
    this.#stream = null;
    if (this.#stopped) return;
    if (failure !== null) {
      this.#rpc.pool.isolate(address);
      this.#logger.debug({ address, error: failure.message }, 'telemetry stream ended');
    }
    this.#reopen = setTimeout(() => this.open(), clientLimits.telemetryReopenMs).unref();
  }
}
