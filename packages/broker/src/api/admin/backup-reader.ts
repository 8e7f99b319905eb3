import { setImmediate } from 'node:timers/promises';
import { MqError, type Clock } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type StateSource } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';
import { type Reply } from './wire/response.js';

/** The size of one synchronous read, which blocks the event loop for a few milliseconds. */
const READ_BYTES = 1024 * 1024;
/** The target size of a response; a single larger entry is still sent. */
const RESPONSE_BYTES = 4 * READ_BYTES;
/** The limit on concurrent copies. Each retains old log segments and a state snapshot. */
const STATE_COPIES_MAX = 2;
/** How long to wait for this replica to apply the requested index. */
const CATCH_UP_MS = 60_000;
const CATCH_UP_STEP_MS = 50;

interface BackupReaderOptions {
  readonly state: { readonly appliedIndex: number };
  readonly stateSource: StateSource;
  readonly log: Pick<CommitLog, 'base' | 'lastIndex' | 'read' | 'termAt'>;
  readonly clock: Clock;
}

/**
 * Reads a snapshot of this replica's state for `raftmq backup`, then its log in chunks. Nothing is
 * kept between chunks, so the caller can resume later or at another replica.
 */
export class BackupReader {
  readonly #options: BackupReaderOptions;
  #openCopies = 0;

  constructor(options: BackupReaderOptions) {
    this.#options = options;
  }

  async *readState(throughIndex: number): AsyncIterable<Reply<'CopyState'>> {
    if (this.#openCopies >= STATE_COPIES_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${STATE_COPIES_MAX} backups are already reading from this replica; wait, or use another replica`,
      );
    this.#openCopies++;
    try {
      await this.#waitUntilApplied(throughIndex);
      const reader = await this.#options.stateSource.open();
      if (reader === null)
        throw new MqError(
          'HA_NOT_AVAILABLE',
          'this replica has no saved state yet: try again soon',
        );
      try {
        for (let block = await reader.next(); block !== null; block = await reader.next())
          yield { block };
      } finally {
        await reader.close();
      }
    } finally {
      this.#openCopies--;
    }
  }

  async readLog(request: adminProto.CopyLogRequest): Promise<Reply<'CopyLog'>> {
    const { afterIndex, afterTerm, throughIndex } = request;
    const { log, state } = this.#options;
    const last = Math.min(throughIndex, state.appliedIndex, log.lastIndex);
    if (afterIndex >= last)
      throw new MqError(
        'BAD_REQUEST',
        `this replica has applied nothing after entry ${afterIndex}`,
      );
    if (afterIndex < log.base.index || log.termAt(afterIndex) !== afterTerm)
      return { gone: true, entries: undefined };
    const frames: Buffer[] = [];
    let sizeBytes = 0;
    for (let index = afterIndex; index < last && sizeBytes < RESPONSE_BYTES;) {
      // Retention may delete entries between two reads.
      if (index < log.base.index) break;
      for (const { frame } of log.read(index + 1, last, READ_BYTES)) {
        frames.push(frame);
        sizeBytes += frame.length;
        index++;
      }
      await setImmediate();
    }
    return { gone: undefined, entries: Buffer.concat(frames) };
  }

  async #waitUntilApplied(throughIndex: number): Promise<void> {
    const { state, clock } = this.#options;
    const endsAtMs = clock.monotonicMs() + CATCH_UP_MS;
    while (state.appliedIndex < throughIndex) {
      if (clock.monotonicMs() > endsAtMs)
        throw new MqError(
          'HA_NOT_AVAILABLE',
          `this replica has applied entry ${state.appliedIndex}, and the backup needs ${throughIndex}: it is too far behind, ` +
            'or disconnected; use another replica',
        );
      await new Promise<void>((resolve) => clock.setTimer(CATCH_UP_STEP_MS, resolve));
    }
  }
}
