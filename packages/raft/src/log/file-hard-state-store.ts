/*
 * Durable Raft state other than the log entries, which the CommitLog in `broker-store` holds.
 *
 *   file-hard-state-store.ts  the hard state: current term and vote (R01)
 *   boot-manifest.ts          detects an unclean shutdown or a power loss (R23)
 *   peer-registry.ts          detects a replica with a lost or copied data directory (R22)
 *   force-membership.ts       offline membership change, for disaster recovery
 *
 * Invariant: every record is stored in a TwoSlotFile, so a save is atomic, has a checksum and
 * resolves only after fsync. After a failed save the process must stop (R25).
 *
 * The broker opens these stores at startup and passes them to RaftDriver and TcpTransport.
 */

import { readInt64, writeInt64, type Disk, type Logger } from '@raftmq/base';
import { type HardState } from '../core/types.js';
import { type HardStateStore } from '../ports.js';
import { REBUILD_ADVICE } from './rebuild-advice.js';
import { TwoSlotFile, type TwoSlotFormat } from './two-slot-file.js';

/**
 * `vote-a` and `vote-b` are two slots (see {@link TwoSlotFormat}) with this payload:
 *
 *   offset size field
 *        0    8 term
 *        8    4 votedFor; -1 = no vote
 */
const FORMAT: TwoSlotFormat = {
  names: ['vote-a', 'vote-b'],
  magic: 0x524d5156,
  formatVersion: 1,
  payloadSizeBytes: 12,
  content: 'term and vote',
  missingAdvice:
    'This replica has voted before, so starting with term 0 could elect two leaders. ' +
    REBUILD_ADVICE,
  damagedAdvice:
    'The term and vote of this replica are unknown, and starting with term 0 could elect ' +
    `two leaders. ${REBUILD_ADVICE}`,
};

export interface FileHardStateStoreOptions {
  readonly disk: Disk;
  /** Directory of the two slots: `<data>/raft`. Created if missing. */
  readonly directory: string;
  readonly logger: Logger;
  /** If true, missing files are an error instead of meaning term 0. Default: false. */
  readonly mustExist?: boolean;
}

/** Stores term and vote (R01). Saves run sequentially; after a failure, all later saves reject. */
export class FileHardStateStore implements HardStateStore {
  readonly #slots: TwoSlotFile;

  constructor(options: FileHardStateStoreOptions) {
    this.#slots = new TwoSlotFile(FORMAT, { mustExist: false, ...options });
  }

  /**
   * Reads the last saved state and repairs both slots. A new directory has term 0. Call once,
   * before `save`.
   * @throws MqError LOG_CORRUPTED if files exist but none is readable; VERSION_UNSUPPORTED
   */
  async load(): Promise<HardState> {
    const payload = await this.#slots.load();
    const state = payload === null ? { term: 0, votedFor: null } : decode(payload);
    // Always rewrite the state: after a failed fsync, the page cache may hold a vote that is not on
    // disk.
    await this.save(state);
    return state;
  }

  /** @throws MqError DISK_FAILED if a write or fsync failed; the process must stop */
  save(state: HardState): Promise<void> {
    return this.#slots.save(encode(state));
  }

  /** See {@link TwoSlotFile.repair}. */
  repair(): Promise<number> {
    return this.#slots.repair();
  }

  /** Waits for pending saves and closes the files. */
  close(): Promise<void> {
    return this.#slots.close();
  }
}

function encode(state: HardState): Buffer {
  const payload = Buffer.alloc(FORMAT.payloadSizeBytes);
  writeInt64(payload, state.term, 0);
  payload.writeInt32BE(state.votedFor ?? -1, 8);
  return payload;
}

function decode(payload: Buffer): HardState {
  const votedFor = payload.readInt32BE(8);
  return { term: readInt64(payload, 0), votedFor: votedFor < 0 ? null : votedFor };
}
