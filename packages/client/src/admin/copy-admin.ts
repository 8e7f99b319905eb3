import { callFailure } from '../status-error.js';
import { type AdminCalls, checkResult } from './admin-calls.js';
import { type WireAdminResult } from './wire.js';

/** Reading a piece of the log from a busy disk. */
const READ_TIMEOUT_MS = 30_000;
/** What servers allow for one call. */
const STATE_TIMEOUT_MS = 300_000;

/** What one replica has on its disk, as a backup needs it. */
export class ReplicaCopy {
  readonly #calls: AdminCalls;
  readonly #address: string;

  constructor(calls: AdminCalls, address: string) {
    this.#calls = calls;
    this.#address = address;
  }

  /**
   * Blocks of its saved state (`docs/formats/state.md`), once it has applied `throughIndex`.
   * @throws MqError HA_NOT_AVAILABLE, TOO_MANY_REQUESTS
   */
  async *state(throughIndex: number): AsyncGenerator<Buffer, void, void> {
    try {
      const responses = this.#calls.streamAt<{ result: WireAdminResult; block: Buffer }>(
        this.#address,
        'CopyState',
        { throughIndex },
        STATE_TIMEOUT_MS,
      );
      for await (const { result, block } of responses) {
        checkResult(result);
        yield block;
      }
    } catch (error) {
      throw callFailure(error);
    }
  }

  /**
   * Whole entries of its log behind the given one, back to back, some MiB (`docs/formats/entry.md`); null when its log does not,
   * or no longer, have that one.
   */
  async entries(
    afterIndex: number,
    afterTerm: number,
    throughIndex: number,
  ): Promise<Buffer | null> {
    try {
      const { result, gone, entries } = await this.#calls.unaryAt<{
        readonly result: WireAdminResult;
        readonly gone: boolean;
        readonly entries: Buffer;
      }>(this.#address, 'CopyLog', { afterIndex, afterTerm, throughIndex }, READ_TIMEOUT_MS);
      checkResult(result);
      return gone || entries.length === 0 ? null : entries;
    } catch (error) {
      throw callFailure(error);
    }
  }
}
