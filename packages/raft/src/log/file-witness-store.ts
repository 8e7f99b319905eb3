import { readInt64, writeInt64 } from '@raftmq/base';
import { NEW_WITNESS_RECORD, type WitnessRecord } from '../core/witness.js';
import { TwoSlotFile, type TwoSlotFormat, type TwoSlotOptions } from './two-slot-file.js';

const ADVICE =
  'Without it, the witness could elect a replica that lacks acknowledged messages. Start it with ' +
  'an empty data directory; it votes again once both replicas run.';

/**
 * `witness-a` and `witness-b` are two slots (see {@link TwoSlotFormat}) with this payload:
 *
 *   offset size field
 *        0    8 term
 *        8    4 votedFor; -1 = no vote
 *       12    8 term of the mark
 *       20    8 its sequence number
 *       28    8 its index; 0 = sole copy
 *       36    4 the replica with the sole copy; -1 = none
 */
const FORMAT: TwoSlotFormat = {
  names: ['witness-a', 'witness-b'],
  magic: 0x524d5157,
  formatVersion: 1,
  payloadSizeBytes: 40,
  content: 'the record of the witness',
  missingAdvice: ADVICE,
  damagedAdvice: ADVICE,
};

/** Stores the record of a witness. Saves run sequentially; after a failure, all later saves reject. */
export class FileWitnessStore {
  readonly #slots: TwoSlotFile;

  /** Whether a witness has stored its record in this directory. */
  static existsIn(disk: TwoSlotOptions['disk'], directory: string): Promise<boolean> {
    return disk.exists(`${directory}/${FORMAT.names[0]}`);
  }

  constructor(options: TwoSlotOptions) {
    this.#slots = new TwoSlotFile(FORMAT, options);
  }

  /**
   * Reads the last saved record. Call once, before `save`.
   * @throws MqError LOG_CORRUPTED if the files are unreadable, or missing but must exist
   */
  async load(): Promise<WitnessRecord> {
    const payload = await this.#slots.load();
    const record = payload === null ? NEW_WITNESS_RECORD : decode(payload);
    // After a failed fsync, the page cache may hold a record that is not on disk.
    await this.save(record);
    return record;
  }

  /** @throws MqError DISK_FAILED if a write or fsync failed; the process must stop */
  save({ term, votedFor, mark }: WitnessRecord): Promise<void> {
    const payload = Buffer.alloc(FORMAT.payloadSizeBytes);
    let at = payload.writeInt32BE(votedFor ?? -1, writeInt64(payload, term, 0));
    for (const value of [mark.term, mark.sequence, mark.index]) at = writeInt64(payload, value, at);
    payload.writeInt32BE(mark.soleId ?? -1, at);
    return this.#slots.save(payload);
  }

  /** Waits for pending saves and closes the files. */
  close(): Promise<void> {
    return this.#slots.close();
  }
}

function decode(payload: Buffer): WitnessRecord {
  const idAt = (at: number): number | null =>
    payload.readInt32BE(at) < 0 ? null : payload.readInt32BE(at);
  return {
    term: readInt64(payload, 0),
    votedFor: idAt(8),
    mark: {
      term: readInt64(payload, 12),
      sequence: readInt64(payload, 20),
      index: readInt64(payload, 28),
      soleId: idAt(36),
    },
  };
}
