import { isMqError, type Clock } from '@raftmq/base';
import { peekStatusCode, statusCode } from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';
import { WrappingWriter } from './write-messages.js';

/** How long to poll one broker group before moving to the next. */
const POLL_SLICE_MS = 1_000;
/** How long past its polling time the client waits for a broker group that it did not address. */
const LATE_MS = 1_000;

interface PollTimes {
  readonly clock: Clock;
  /** The total long polling time. */
  readonly waitMs: number;
  /** The time until the client needs its response. */
  readonly timeLeftMs: () => number;
}

/**
 * Polls broker groups round-robin until one has messages: first without waiting, then for one
 * second each. A SimpleConsumer addresses one broker group per call and would otherwise miss
 * messages at the others until its next call.
 * @param groups the addressed broker group first; its failure fails the call, while others that
 *   fail or are late are skipped
 * @param receive polls one broker group and writes its response. A late poll is not canceled, since
 *   it may have leased messages: it finds its writer closed, and must release them.
 * @returns the status code that was written; null if there was no message and nothing was written
 */
export async function pollBrokerGroups(
  groups: readonly string[],
  { clock, waitMs, timeLeftMs }: PollTimes,
  writer: StreamWriter<Buffer>,
  receive: (group: string, pollingMs: number, writer: StreamWriter<Buffer>) => Promise<number>,
): Promise<number | null> {
  const [first] = groups;
  const turns = [...groups];
  let leftMs = waitMs;
  for (let polls = 0; (polls < groups.length || leftMs > 0) && !writer.closed; polls++) {
    const group = turns.shift()!;
    const isLast = turns.length === 0;
    const pollingMs = polls < groups.length ? 0 : isLast ? leftMs : Math.min(POLL_SLICE_MS, leftMs);
    leftMs -= pollingMs;
    const response = new NonEmptyResponseWriter(writer, group === first);
    try {
      const allowedMs = Math.min(pollingMs + LATE_MS, timeLeftMs());
      if (group !== first && allowedMs === 0) continue;
      const polled = receive(group, Math.min(pollingMs, allowedMs), response);
      const code = await (group === first ? polled : response.within(clock, allowedMs, polled));
      if (code === null) continue;
      // No response at all means that the client disconnected.
      if (response.passes || response.isSilent) return code;
      if (response.isEmpty) turns.push(group);
    } catch (error) {
      if (group === first || response.passes || !isMqError(error)) throw error;
    }
  }
  return null;
}

/** Forwards a response only if it has messages, or is a failure of the addressed broker group. */
class NonEmptyResponseWriter extends WrappingWriter implements StreamWriter<Buffer> {
  readonly #reportsFailure: boolean;
  #code: number | null = null;
  #isLate = false;

  constructor(writer: StreamWriter<Buffer>, reportsFailure: boolean) {
    super(writer);
    this.#reportsFailure = reportsFailure;
  }

  /** Resolves with null, and closes this writer, if the response does not begin in time. */
  within(clock: Clock, timeoutMs: number, polled: Promise<number>): Promise<number | null> {
    return new Promise((resolve, reject) => {
      const cancel = clock.setTimer(timeoutMs, () => {
        this.#isLate = !this.passes;
        if (this.#isLate) resolve(null);
      });
      polled.finally(cancel).then(resolve, reject);
    });
  }

  get isSilent(): boolean {
    return this.#code === null;
  }

  get isEmpty(): boolean {
    return this.#code === statusCode.MESSAGE_NOT_FOUND;
  }

  get passes(): boolean {
    if (this.#code === null || this.isEmpty || this.#isLate) return false;
    return this.#code === statusCode.OK || this.#reportsFailure;
  }

  write(part: Buffer): boolean {
    this.#code ??= peekStatusCode(part);
    return !this.passes || this.writer.write(part);
  }

  get closed(): boolean {
    return this.#isLate || this.writer.closed;
  }
}
