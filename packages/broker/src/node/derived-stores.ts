import {
  isMqError,
  type MqError,
  nodeDisk,
  type Disk,
  type Lifecycle,
  type Logger,
} from '@raftmq/base';
import {
  FileConsumeQueueStore,
  KvStateStore,
  openRocksDb,
  ReadFailure,
  type LocalSnapshot,
} from '@raftmq/broker-store';
import { type StorageFaults } from '../maintenance/damage/storage-faults.js';
import { stateLost } from '../state/recovery.js';
import { type BrokerStateMachine } from '../state/state-machine.js';

/** The first attempt, and one after discarding each of the two stores. */
const ATTEMPTS_MAX = 3;
/** After this many reopenings in a row, more than one ConsumeQueue file is probably damaged. */
const ALL_QUEUES_FROM_REOPENINGS = 2;
/** The damaged store is kept if the disk has this many times the size of the snapshot free. */
const KEPT_FROM_FREE_FACTOR = 3;

interface Stores {
  readonly consumeQueues: FileConsumeQueueStore;
  readonly stateStore: KvStateStore;
}

interface DerivedStoresOptions {
  /** For the ConsumeQueues. */
  readonly disk: Disk;
  readonly dataDir: string;
  /** See `RocksDbOptions`. */
  readonly writeBufferBytes: number;
  /** Other replicas exist and can send a snapshot. */
  readonly hasPeers: boolean;
  readonly snapshot: LocalSnapshot;
  readonly firstLogIndex: number;
  readonly faults: StorageFaults;
  readonly logger: Logger;
  readonly lifecycle: Lifecycle;
  /** Crash recovery over the two stores. It is called again after a store was discarded. */
  readonly recover: (stores: Stores) => Promise<BrokerStateMachine>;
}

/**
 * Opens the ConsumeQueues and the state store, and recovers the state machine. Damaged ConsumeQueues
 * are deleted. A damaged state store is moved to `state.damaged`, unless nothing can replace it.
 * @throws MqError LOG_CORRUPTED if the state can be neither loaded nor replaced; DISK_FAILED
 */
export async function openDerivedStores(
  options: DerivedStoresOptions,
): Promise<Stores & { readonly state: BrokerStateMachine }> {
  const { dataDir, writeBufferBytes, faults, lifecycle, recover } = options;
  const onReadFailure = faults.readFailed;
  const directory = `${dataDir}/queues`;
  const { rebuilding, reopenings } = faults.record;
  if (rebuilding.includes('queues') && reopenings >= ALL_QUEUES_FROM_REOPENINGS)
    await nodeDisk.removeDirectory(directory);
  for (let attempt = 1; ; attempt++) {
    let consumeQueues: FileConsumeQueueStore | undefined;
    let stateStore: KvStateStore | undefined;
    try {
      consumeQueues = await FileConsumeQueueStore.open({
        disk: options.disk,
        directory,
        onReadFailure,
      });
      const engine = await openRocksDb(`${dataDir}/state`, { onReadFailure, writeBufferBytes });
      stateStore = new KvStateStore(engine);
      const stores = { consumeQueues, stateStore };
      const state = await recover(stores);
      lifecycle.opened('ConsumeQueue', () => stores.consumeQueues.close());
      lifecycle.opened('state store', () => stores.stateStore.close());
      return { ...stores, state };
    } catch (error) {
      await Promise.allSettled([stateStore?.close(), consumeQueues?.close()]);
      if (attempt === ATTEMPTS_MAX || !isMqError(error) || error.code !== 'LOG_CORRUPTED')
        throw error;
      if (error instanceof ReadFailure && error.store === 'queues')
        await nodeDisk.removeDirectory(directory);
      // Also for a row that cannot be decoded.
      else await setStateAside(options, error);
    }
  }
}

/** @throws MqError LOG_CORRUPTED, and changes nothing, if the store cannot be replaced */
async function setStateAside(options: DerivedStoresOptions, damage: MqError): Promise<void> {
  const { dataDir, snapshot, faults, logger } = options;
  const hasSnapshot = await snapshot.verifyAll();
  if (!options.hasPeers && !snapshot.reaches(options.firstLogIndex))
    throw damage instanceof ReadFailure ? stateLost(damage.message) : damage;
  const directory = `${dataDir}/state`;
  const aside = `${dataDir}/state.damaged`;
  // An incomplete rebuild is worth less than the store that it was to replace.
  const keepsEarlier = faults.record.rebuilding.includes('state') && (await nodeDisk.exists(aside));
  await nodeDisk.removeDirectory(keepsEarlier ? directory : aside);
  if (!keepsEarlier) await nodeDisk.rename(directory, aside);
  const { freeBytes } = await nodeDisk.usage(dataDir);
  const isKept = !hasSnapshot || freeBytes >= KEPT_FROM_FREE_FACTOR * snapshot.sizeBytes;
  if (!isKept) await nodeDisk.removeDirectory(aside);
  await nodeDisk.syncDirectory(dataDir);
  faults.rebuilds('state');
  logger.error(
    { reason: damage.message, movedTo: isKept ? aside : null },
    'the saved state is damaged; rebuilding it',
  );
}
