import { errorText } from '@raftmq/base';
import { type Connection, type ConnectionHost } from '../http2/connection.js';
import { ConnectionClock } from '../http2/connection-clock.js';
import { FlushTurn } from '../http2/flush-turn.js';
import { ConnectionProbe } from '../http2/frames/limits.js';
import { ByteBudget } from '../http2/message-memory.js';
import { isAssertionFailure } from '../status.js';

/** The timer resolution for call deadlines. All other timeouts have a resolution of one second. */
const DEADLINE_RESOLUTION_MS = 5;
const TICK_MS = 1_000;
const READ_BUFFER_BYTES = 64 * 1024;

/** What all channels of a process share: the timer, the flush scheduler and the read buffer. */
class ChannelHost implements ConnectionHost {
  readonly turn = new FlushTurn();
  readonly probe = new ConnectionProbe();
  /** Responses of any size are accepted. */
  readonly partialMemory = new ByteBudget(Infinity);
  pendingBytes = 0;
  readonly #clock = new ConnectionClock(TICK_MS, DEADLINE_RESOLUTION_MS);
  #readBuffer: Buffer | null = null;

  /** Bytes in it are valid until the next read of any channel. */
  get readBuffer(): Buffer {
    return (this.#readBuffer ??= Buffer.allocUnsafeSlow(READ_BUFFER_BYTES));
  }

  joined(connection: Connection, nowMs: number): void {
    this.#clock.add(connection, nowMs);
  }

  due(atMs: number): void {
    this.#clock.due(atMs);
  }

  left(connection: Connection): void {
    this.#clock.delete(connection);
  }

  violated(): void {
    // Its calls failed with the reason.
  }

  crashed({ peer }: Connection, error: unknown): void {
    if (!isAssertionFailure(error)) {
      const stack = error instanceof Error ? error.stack : undefined;
      process.emitWarning(`internal error in a call to ${peer}: ${errorText(error)}`, {
        ...(stack === undefined ? {} : { detail: stack }),
      });
      return;
    }
    process.nextTick(() => {
      throw error;
    });
  }
}

export const channelHost = new ChannelHost();
