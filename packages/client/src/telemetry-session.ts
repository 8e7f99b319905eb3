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

/** Where a session gets its settings from and brings the server's to. */
export interface TelemetryOwner {
  /** Our settings as they are now. */
  settings(): object;
  received(settings: WireSettings): void;
  /** The broker asks what became of a transaction. */
  orphaned(orphan: OrphanedTransaction): void;
  /** An operator has a message tried. Never rejects. */
  tried(message: ReceivedMessage): Promise<Status>;
  /** What the client is doing, for an operator. */
  stack(): string;
}

/**
 * The Telemetry stream to one broker: says who we are, hears what the server decides. A stream that ends is opened
 * again after a second, at the next address if there are several. Commands that are not known here are passed over.
 */
export class TelemetrySession {
  readonly #rpc: MessagingRpc;
  readonly #owner: TelemetryOwner;
  readonly #logger: Logger;
  #addresses: readonly string[];
  #stream: RpcStream<Buffer, Buffer> | null = null;
  #reopen: NodeJS.Timeout | null = null;
  #stopped = false;
  #settled: () => void = () => undefined;
  /** Resolves at the first settings of the server, or at its first refusal. */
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

  /** The addresses changed; the stream stays where it is. */
  moveTo(addresses: readonly string[]): void {
    this.#addresses = addresses;
  }

  open(): void {
    const address = this.#rpc.pool.preferred(this.#addresses)[0];
    if (this.#stopped || address === undefined) return;
    try {
      const stream = this.#rpc.telemetry(address);
      this.#stream = stream;
      stream.listen({
        message: (bytes) => this.#onCommand(bytes),
        closed: (failure) => this.#onClosed(address, failure),
      });
      this.sync();
    } catch (error) {
      this.#onClosed(address, error as Error);
    }
  }

  /** Sends our settings (again). */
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
      if (trial !== null) return void this.#try(trial);
      command = telemetryCodec().decode(bytes);
    } catch (error) {
      this.#logger.warn({ error: errorText(error) }, 'telemetry command not understood');
      return;
    }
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
    const status = await this.#owner.tried(message);
    // Whoever asked waits at this stream, and at no later one.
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
