/*
 * Failed reads of the state store and the ConsumeQueues, which the production handler must survive.
 * A planned fault strikes the next read, so no damage stays unnoticed until the final checks.
 */
import { type Disk, type DiskFile, type Prng } from '@raftmq/base';
import { ReadFailure, type FaultRecord, type KvEngine } from '@raftmq/broker-store';
import { StorageFaults } from '@raftmq/broker/internal';
import { type ApplicationContext } from '../cluster/application.js';
import { type SimInode } from '../sim-inode.js';

type KvSnapshot = ReturnType<KvEngine['snapshot']>;

/** `damage` lasts until the data is rebuilt; `error` fails one read. */
type ReadFault = 'damage' | 'error';

/** Fewer than the handler accepts in a row. */
const FAULTS_MAX = 4;

export const NO_FAULTS: FaultRecord = {
  logDamage: [],
  rebuilding: [],
  reopenings: 0,
  lastRepair: null,
  lastError: null,
};

/** The failing reads of one machine. */
export class FailingReads {
  /** The handler of the running process. */
  handler!: StorageFaults;
  /** A read of the running process has failed without damage. */
  mustReopen = false;
  #record = NO_FAULTS;
  #planned: { readonly store: 'state' | 'queues'; readonly fault: ReadFault } | null = null;
  #isStateDamaged = false;
  /** The ConsumeQueue file that cannot be read until it is deleted. */
  #damagedFile: SimInode | null = null;
  #faults = 0;

  /**
   * Makes the next read of one store fail.
   * @param damagesState whether the fault must be damage of the state store
   * @returns what was planned; null if this machine has had enough faults
   */
  plan(random: Prng, damagesState: boolean): string | null {
    if (this.#faults === FAULTS_MAX) return null;
    const store = damagesState ? 'state' : random.pick(['state', 'queues'] as const);
    const isDamage = damagesState || random.withProbability(0.7);
    this.#planned = { store, fault: isDamage ? 'damage' : 'error' };
    return `the next read of ${store} fails with ${this.#planned.fault}`;
  }

  /** Drops the planned fault. Damage that a read has met stays. */
  heal(): void {
    this.#planned = null;
  }

  /** A deleted file may return. It is then readable, since no fault strikes during a start. */
  powerLoss(): void {
    this.#damagedFile = null;
  }

  /**
   * Creates the handler of a new process.
   * @param discardState called if the state store is damaged, as a broker sets it aside
   */
  async open(context: ApplicationContext, discardState: () => void): Promise<void> {
    const { machineDisk, clock, logger, log } = context;
    const update = (changes: Partial<FaultRecord>): void => {
      file.record = this.#record = { ...this.#record, ...changes };
    };
    const flush = (): Promise<void> => Promise.resolve();
    const file = { path: 'faults', record: this.#record, update, updateNow: update, flush };
    const deleteFile = (path: string): void => {
      if (machineDisk.directory.inode(path) !== null) machineDisk.directory.unlink(path);
    };
    this.#planned = null;
    this.mustReopen = false;
    const onFatal = (): void => context.restart('kill');
    this.handler = new StorageFaults({ file, deleteFile, clock, logger, onFatal });
    await this.handler.watchLog(log);
    if (!this.#isStateDamaged) return;
    discardState();
    this.#isStateDamaged = false;
    this.handler.rebuilds('state');
  }

  /** Adds the faults to the reads of the state store, and reports them as RocksDB's engine does. */
  engine(engine: KvEngine): KvEngine {
    const { handler } = this;
    const checked = <T>(value: T): T => {
      const fault = this.#isStateDamaged ? 'damage' : this.#take('state');
      if (fault === null) return value;
      this.#isStateDamaged = fault === 'damage';
      const failure = new ReadFailure('state', 'state', fault, fault === 'damage');
      handler.readFailed(failure);
      throw failure;
    };
    const reads = (pairs: KvSnapshot): KvSnapshot => ({
      get: (key) => pairs.get(key).then(checked),
      range: (...range) => pairs.range(...range).then(checked),
      close: () => pairs.close(),
    });
    // After a compaction has met the damage, RocksDB refuses every write.
    const write: KvEngine['write'] = async (batch) => {
      if (this.#isStateDamaged || this.#planned?.fault === 'damage') checked(batch);
      await engine.write(batch);
    };
    return { ...engine, ...reads(engine), write, snapshot: () => reads(engine.snapshot()) };
  }

  /** Adds the faults to the reads of ConsumeQueue files. */
  disk({ disk, machineDisk }: ApplicationContext): Disk {
    const openSync = (path: string): DiskFile => {
      const file = machineDisk.directory.inode(path);
      const fault = file !== null && file === this.#damagedFile ? 'damage' : this.#take('queues');
      if (fault === null) return disk.openSync(path);
      if (fault === 'damage') this.#damagedFile = file;
      throw new Error(fault === 'damage' ? 'EIO: i/o error' : 'EMFILE: too many open files');
    };
    return new Proxy(disk, {
      get: (target, name: keyof Disk) =>
        name === 'openSync' ? openSync : target[name].bind(target),
    });
  }

  #take(store: 'state' | 'queues'): ReadFault | null {
    const planned = this.#planned;
    if (planned?.store !== store) return null;
    this.#planned = null;
    this.#faults++;
    this.mustReopen ||= planned.fault === 'error';
    return planned.fault;
  }
}
