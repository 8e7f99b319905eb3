import { isMqError } from '@raftmq/base';
import { peekStatusCode, statusCode } from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';

/** How long to poll one broker group before moving to the next. */
const POLL_SLICE_MS = 1_000;

/**
 * Polls broker groups round-robin until one has messages: first without waiting, then for one
 * second each. A SimpleConsumer addresses one broker group per call and would otherwise miss
 * messages at the others until its next call.
 * @param groups the addressed broker group first; its failure fails the call, while others that
 *   fail are skipped
 * @param waitMs the total long polling time
 * @param receive polls one broker group and writes its response
 * @returns the status code that was written; null if there was no message and nothing was written
 */
export async function pollBrokerGroups(
  groups: readonly string[],
  waitMs: number,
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
      const code = await receive(group, pollingMs, response);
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
class NonEmptyResponseWriter implements StreamWriter<Buffer> {
  readonly #writer: StreamWriter<Buffer>;
  readonly #reportsFailure: boolean;
  #code: number | null = null;

  constructor(writer: StreamWriter<Buffer>, reportsFailure: boolean) {
    this.#writer = writer;
    this.#reportsFailure = reportsFailure;
  }

  get isSilent(): boolean {
    return this.#code === null;
  }

  get isEmpty(): boolean {
    return this.#code === statusCode.MESSAGE_NOT_FOUND;
  }

  get passes(): boolean {
    if (this.#code === null || this.isEmpty) return false;
    return this.#code === statusCode.OK || this.#reportsFailure;
  }

  write(part: Buffer): boolean {
    this.#code ??= peekStatusCode(part);
    return !this.passes || this.#writer.write(part);
  }

  drained(): Promise<void> {
    return this.#writer.drained();
  }

  get pending(): number {
    return this.#writer.pending;
  }

  get pendingBytes(): number {
    return this.#writer.pendingBytes;
  }

  get closed(): boolean {
    return this.#writer.closed;
  }
}
