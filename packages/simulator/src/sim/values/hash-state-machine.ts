import { crc32, type Prng } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  entryEnd,
  entryType,
  type Entry,
  type StateMachine,
} from '@raftmq/raft';
import {
  type CommitLog,
  type InstalledAt,
  type KvPair,
  type PortableState,
  type StateSnapshot,
} from '@raftmq/broker-store';
import {
  type Application,
  type ApplicationContext,
  type ApplicationHost,
} from '../cluster/application.js';

/** Applied index and digest, as a checkpoint keeps them across restarts. */
interface HashCheckpoint {
  readonly appliedIndex: number;
  readonly digest: number;
  /** Set after a snapshot install, until the next save. */
  readonly installed: InstalledAt | null;
}

/** A record of the simulation: size, value, filler. */
const VALUE_OFFSET = 4;
export const VALUE_RECORD_SIZE_BYTES_MIN = 12;

/** Writes one record of `sizeBytes` at `at`; returns the next offset. */
export function writeValueRecord(
  frame: Buffer,
  at: number,
  sizeBytes: number,
  value: number,
): number {
  frame.writeUInt32BE(sizeBytes, at);
  frame.writeDoubleBE(value, at + VALUE_OFFSET);
  frame.fill(value & 0xff, at + VALUE_RECORD_SIZE_BYTES_MIN, at + sizeBytes);
  return at + sizeBytes;
}

/** The values in an entry, in record order; none in a no-op. */
export function valuesOf(entry: Entry): number[] {
  const values: number[] = [];
  if (entry.type !== entryType.records) return values;
  for (
    let at = ENTRY_HEADER_SIZE_BYTES;
    at < entry.frame.length;
    at += entry.frame.readUInt32BE(at)
  ) {
    values.push(entry.frame.readDoubleBE(at + VALUE_OFFSET));
  }
  return values;
}

/** The result of a proposed value: its log index, and the digest after its entry. */
export interface ValueResult {
  readonly value: number;
  readonly index: number;
  readonly digest: number;
}

/** The smallest deterministic state machine: a checksum chained over all applied entries. */
export class HashStateMachine implements Application {
  readonly stateMachine: StateMachine;
  readonly #host: HashHost;
  /** The last entry passed to `apply`. Behind the state after a snapshot install. */
  #takenIndex: number;
  #appliedIndex: number;
  #digest: number;

  constructor(host: HashHost, { firstIndex }: CommitLog) {
    const { appliedIndex, digest, installed } = host.checkpoint;
    this.#host = host;
    this.#takenIndex = installed === null ? appliedIndex : firstIndex - 1;
    this.#appliedIndex = appliedIndex;
    this.#digest = digest;
    const takenIndex = (): number => this.#takenIndex;
    const tablesIndex = (): number => this.#appliedIndex;
    this.stateMachine = {
      get appliedIndex() {
        return takenIndex();
      },
      get tablesIndex() {
        return tablesIndex();
      },
      apply: (entry, results) => this.#apply(entry, results),
      roleChanged: () => undefined,
      applied: () => undefined,
    };
  }

  get portableState(): PortableState {
    return this.#host;
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  async save(): Promise<void> {
    this.#host.save();
  }

  get durableIndex(): number {
    return this.#takenIndex < this.#appliedIndex ? 0 : this.#host.checkpoint.appliedIndex;
  }

  digest(): string {
    return (this.#digest >>> 0).toString(16);
  }

  attach(): void {}

  started(): void {}

  stopServing(): void {}

  async close(): Promise<void> {}

  #apply(entry: Entry, results: unknown[] | null): void {
    this.#takenIndex = entry.index;
    if (entry.index <= this.#appliedIndex) return;
    this.#digest = crc32(entry.frame, this.#digest);
    this.#appliedIndex = entry.index;
    this.#host.applied(
      { appliedIndex: entry.index, digest: this.#digest, installed: null },
      entryEnd(entry),
    );
    if (results === null) return;
    for (const value of valuesOf(entry)) {
      results.push({ value, index: entry.index, digest: this.#digest } satisfies ValueResult);
    }
  }
}

/** A state, and where its last entry ends in the log. */
interface HashAt {
  readonly state: HashCheckpoint;
  readonly logEnd: number;
}

const NO_STATE: HashCheckpoint = { appliedIndex: 0, digest: 0, installed: null };

/**
 * Keeps a machine's checkpoint, which survives power loss and is never ahead of the durable log.
 */
export class HashHost implements ApplicationHost<HashStateMachine>, PortableState {
  checkpoint = NO_STATE;
  readonly #random: Prng;
  readonly #checkpointProbability: number;
  #log: CommitLog | null = null;
  /** Waits until the log is on disk through `logEnd`. */
  #next: HashAt | null = null;
  /** As of the last entry that this process applied. */
  #latest: HashAt | null = null;

  constructor(random: Prng, checkpointProbability: number) {
    this.#random = random;
    this.#checkpointProbability = checkpointProbability;
  }

  async open({ log, inbox }: ApplicationContext): Promise<HashStateMachine> {
    await inbox.install(log, this);
    this.#log = log;
    this.#next = null;
    this.#latest = null;
    return new HashStateMachine(this, log);
  }

  powerLoss(): void {}

  wipeState(): void {
    this.checkpoint = NO_STATE;
  }

  async savedIndex(): Promise<number> {
    return this.checkpoint.appliedIndex;
  }

  /** One row: the digest. */
  async snapshot(): Promise<StateSnapshot | null> {
    const { appliedIndex, digest } = this.checkpoint;
    if (appliedIndex === 0) return null;
    const value = Buffer.alloc(8);
    value.writeDoubleBE(digest);
    let rows: readonly KvPair[] = [{ key: Buffer.from('digest'), value }];
    const next = async (): Promise<readonly KvPair[]> => {
      const given = rows;
      rows = [];
      return given;
    };
    return { appliedIndex, next, close: async () => undefined };
  }

  async replace(
    appliedIndex: number,
    installed: InstalledAt,
    rows: AsyncIterable<readonly KvPair[]>,
  ): Promise<void> {
    this.checkpoint = NO_STATE;
    for await (const [row] of rows) {
      this.checkpoint = { appliedIndex, digest: row!.value.readDoubleBE(), installed };
    }
  }

  /** @internal */
  applied(state: HashCheckpoint, logEnd: number): void {
    this.#latest = { state, logEnd };
    if (this.#random.withProbability(this.#checkpointProbability)) this.#next = this.#latest;
    this.#saveNext();
  }

  /** @internal */
  save(): void {
    this.#next = this.#latest;
    this.#saveNext();
  }

  #saveNext(): void {
    if (this.#next === null) return;
    // What a majority has on disk, this disk may still lack.
    if (this.#log!.durablePosition < this.#next.logEnd) return;
    this.checkpoint = this.#next.state;
    this.#next = null;
  }
}
