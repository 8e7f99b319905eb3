import { type MessageView } from './message-view.js';

type Listener = (messages: readonly MessageView[]) => Promise<void> | void;

/** Maximum number of listener calls in a report. The newest are omitted. */
const LINES_MAX = 100;
const CHECK_INTERVAL_MS = 1_000;

/** A listener call that has not returned. */
interface RunningCall {
  readonly messages: readonly MessageView[];
  readonly begunAtMs: number;
  readonly giveUp: (error: Error) => void;
}

/**
 * Tracks the running listener calls for `raftmq consumer stack`, and enforces the listener timeout.
 * A call that times out counts as failed, so that it does not occupy a worker forever.
 */
export class ListenerWatch {
  readonly #timeoutMs: number;
  /** Oldest first. */
  readonly #running = new Set<RunningCall>();
  #timer: NodeJS.Timeout | undefined;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /** Wraps a listener so that it rejects on timeout. A later result of the listener is ignored. */
  over(listener: Listener): Listener {
    return (messages) =>
      new Promise((resolve, reject) => {
        const call = { messages, begunAtMs: performance.now(), giveUp: reject };
        this.#running.add(call);
        const ended = (): void => void this.#running.delete(call);
        const run = async (): Promise<void> => listener(messages);
        run().finally(ended).then(resolve, reject);
      });
  }

  start(): void {
    const intervalMs = Math.min(CHECK_INTERVAL_MS, this.#timeoutMs);
    this.#timer = setInterval(() => this.#check(), intervalMs);
    this.#timer.unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** One line per running listener call, oldest first. */
  lines(): readonly string[] {
    const nowMs = performance.now();
    const calls = [...this.#running];
    const lines = calls.slice(0, LINES_MAX).map(({ messages, begunAtMs }) => {
      const { messageId, topic, queueId, queueOffset, deliveryAttempt } = messages[0]!;
      const others = messages.length === 1 ? '' : ` and ${messages.length - 1} more`;
      const forMs = Math.round(nowMs - begunAtMs);
      return `listener running for ${forMs} ms: message ${messageId}${others}, topic ${topic}, queue ${queueId}, offset ${queueOffset}, attempt ${deliveryAttempt}`;
    });
    if (calls.length > lines.length)
      lines.push(`and ${calls.length - lines.length} more listeners`);
    return lines.length === 0 ? ['no listener is running'] : lines;
  }

  #check(): void {
    const latestMs = performance.now() - this.#timeoutMs;
    for (const { begunAtMs, giveUp } of this.#running) {
      if (begunAtMs > latestMs) return;
      giveUp(
        new Error(
          `the listener did not return within ${this.#timeoutMs} ms (option listenerTimeoutMs); the attempt counts as failed`,
        ),
      );
    }
  }
}
