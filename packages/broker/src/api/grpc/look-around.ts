import { isMqError } from '@raftmq/base';
import { peekStatusCode, statusCode } from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';

/** How long one broker group is waited at before the next one gets its turn. */
const LOOK_MS = 1_000;

/**
 * Receives from one broker group after the other, until one has messages: first without waiting, then for a second each. A
 * SimpleConsumer asks one of them per call, and would hear of what comes to another one only with the next.
 * @param groups the one that was asked first; what goes wrong there goes wrong for the call, others are left out then
 * @param waitMs for all of them together
 * @param receive receives from a group, waits there so long, and writes its answer
 * @returns the status code of the answer that was written; null = none had a message, and nothing was written
 */
export async function lookAround(
  groups: readonly string[],
  waitMs: number,
  writer: StreamWriter<Buffer>,
  receive: (group: string, pollingMs: number, writer: StreamWriter<Buffer>) => Promise<number>,
): Promise<number | null> {
  const [first] = groups;
  const turns = [...groups];
  let leftMs = waitMs;
  for (let looks = 0; (looks < groups.length || leftMs > 0) && !writer.closed; looks++) {
    const group = turns.shift()!;
    const isLast = turns.length === 0;
    const pollingMs = looks < groups.length ? 0 : isLast ? leftMs : Math.min(LOOK_MS, leftMs);
    leftMs -= pollingMs;
    const response = new WriterOfFinds(writer, group === first);
    try {
      const code = await receive(group, pollingMs, response);
      // Without a word: the client is gone.
      if (response.passes || response.isSilent) return code;
      if (response.isEmpty) turns.push(group);
    } catch (error) {
      if (group === first || response.passes || !isMqError(error)) throw error;
    }
  }
  return null;
}

/** Passes an answer on if it has messages, or says what is wrong at the group that was asked first. */
class WriterOfFinds implements StreamWriter<Buffer> {
  readonly #writer: StreamWriter<Buffer>;
  readonly #tellsFailure: boolean;
  #code: number | null = null;

  constructor(writer: StreamWriter<Buffer>, tellsFailure: boolean) {
    this.#writer = writer;
    this.#tellsFailure = tellsFailure;
  }

  get isSilent(): boolean {
    return this.#code === null;
  }

  get isEmpty(): boolean {
    return this.#code === statusCode.MESSAGE_NOT_FOUND;
  }

  get passes(): boolean {
    if (this.#code === null || this.isEmpty) return false;
    return this.#code === statusCode.OK || this.#tellsFailure;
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
