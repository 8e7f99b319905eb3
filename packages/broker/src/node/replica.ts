import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import {
  createPrng,
  FORMAT_VERSION_MAX,
  isMqError,
  MqError,
  nodeDisk,
  systemClock,
  type Disk,
  lockDataDirectory,
  readBootId,
  removeSync,
  Slicer,
} from '@raftmq/base';
import {
  ArchiveStore,
  type CommitLog,
  sharedBackupIndex,
  createIdentity,
  DataFormat,
  ElectionFile,
  FaultFile,
  type FileConsumeQueueStore,
  InstallInbox,
  isMarkedExcluded,
  type KvStateStore,
  type LocalSnapshot,
  MessageIndex,
  readRestoredBackupId,
  readIdentity,
  requireSupportedData,
  SavedStateSource,
  setAsideSuperseded,
  SupersededFiles,
  type Identity,
} from '@raftmq/broker-store';
import { type Authorizer } from '@raftmq/auth';
import { type NodeTls } from '@raftmq/rpc';
import {
  BootManifest,
  canRecoverLog,
  FileHardStateStore,
  FileWitnessStore,
  isPairRole,
  isPromotedSince,
  namedMembers,
  PeerRegistry,
  RaftDriver,
  TcpTransport,
  type HardStateStore,
  type PeerRegistryOptions,
} from '@raftmq/raft';
import { memberAddresses, type Peer } from '../config/node-settings.js';
import { archivedAt } from '../archive/fetch/inventory.js';
import { memoryBudget } from '../config/memory-budget.js';
import { startGroupClock } from '../state/start-clock.js';
import { HANGING_MS } from '../maintenance/health/disk-findings.js';
import { DiskLatency } from '../maintenance/health/disk-latency.js';
import { type InodeWait } from '../maintenance/health/inode-wait.js';
import { type SmallFile } from '../maintenance/damage/scrub-targets.js';
import { SnapshotWriter } from '../maintenance/damage/snapshot-writer.js';
import { StorageFaults } from '../maintenance/damage/storage-faults.js';
import { Checkpoints } from '../state/checkpoints.js';
import { RecentSends } from '../state/recent-sends.js';
import { openBrokerState } from '../state/recovery.js';
import { type BrokerStateMachine } from '../state/state-machine.js';
import { collectTerms } from '../state/index-terms.js';
import { exclusionError } from '../cluster/replicas/exclusion.js';
import {
  joinsGroup,
  leaveBackedUpGroup,
  namedPeers,
  startsHeld,
} from '../cluster/replicas/first-members.js';
import { isWitnessReport, replicaGuard } from '../cluster/replicas/hello-guard.js';
import { dataIdOf, type DataClaim, type NameGuard } from '../cluster/replicas/name-guard.js';
import { WITNESS_ON } from '../cluster/replicas/witness-watch.js';
import { openDerivedStores } from './derived-stores.js';
import { type NodeContext } from './context.js';

export interface ReplicaOptions extends NodeContext {
  readonly authorizer: Authorizer;
  readonly tls: NodeTls;
  /** Its disk is for the files whose failure would stop the process. */
  readonly inodes: InodeWait;
  /** Ascending by id; empty for a group of one. */
  readonly peers: readonly Peer[];
  /** See `AddressWatch.hintsOf`. */
  readonly hints: (nodeId: number) => readonly string[];
  /** A member was reached at another address than before. */
  readonly moved: () => void;
  readonly nameGuard: Pick<NameGuard, 'checkFounder'>;
  readonly onFatal: (error: unknown) => void;
  readonly onLogWritten: (sizeBytes: number) => void;
  /** Role, term, leader, members or topics changed. */
  readonly changed: () => void;
  /** Closes everything and reopens the data: for a snapshot (R14), a repair (R39) or a failed read. */
  readonly reopen: (() => void) | undefined;
  /** See `RaftDriverOptions`. */
  readonly beforeTransfer: () => boolean;
  /** The broker group has lost entries of this replica: set the data aside, and join again (R35, R43). */
  readonly superseded: () => void;
  /** The witness has connected, and named its machine. */
  readonly witnessRunsOn: (machine: string) => void;
  /** This replica was removed from its group, or replaced. */
  readonly dismissed: (reason: string) => void;
  /** A peer has said that a recovery has removed this replica (R42). */
  readonly excluded: () => void;
  /** See `GroupRecovery.reporter`. */
  readonly reporter: (stopsVoting: boolean) => Promise<string>;
}

/** One replica's data and its part in Raft, opened and not yet taking part. */
export interface Replica {
  readonly identity: Identity;
  readonly dataFormat: DataFormat;
  readonly faults: StorageFaults;
  /** The identity and the files in `raft/`. */
  readonly smallFiles: readonly SmallFile[];
  readonly log: CommitLog;
  /** Of the writes that replication waits for: the log, and term and vote. */
  readonly diskLatency: DiskLatency;
  readonly consumeQueues: FileConsumeQueueStore;
  readonly messageIndex: MessageIndex;
  readonly archive: ArchiveStore;
  readonly stateStore: KvStateStore;
  readonly state: BrokerStateMachine;
  readonly checkpoints: Checkpoints;
  /** Serves snapshots to other replicas. */
  readonly stateSource: SavedStateSource;
  /** The second copy of the state, and what writes it. */
  readonly snapshot: LocalSnapshot;
  readonly snapshots: SnapshotWriter;
  readonly inbox: InstallInbox;
  readonly supersededFiles: SupersededFiles;
  readonly peerRegistry: PeerRegistry;
  readonly transport: TcpTransport;
  readonly driver: RaftDriver;
  /** The Raft term, also before the driver has started. */
  readonly term: () => number;
  /** Whether the driver waits for `hold(false)` before it leads. */
  readonly startsHeld: boolean;
  readonly reopen: () => void;
}

/**
 * Opens the data directory and everything in it, and builds the driver over it. Each part is
 * registered with the lifecycle as soon as it is open, so a failure half-way leaves nothing behind.
 * @throws MqError DATA_DIRECTORY_LOCKED, DATA_DIRECTORY_MISMATCH, LOG_CORRUPTED,
 *   VERSION_UNSUPPORTED, DISK_FAILED
 */
export async function openReplica(given: ReplicaOptions): Promise<Replica> {
  const { settings, groupClock: clock, logger, lifecycle, inodes } = given;
  const { dataDir, cluster, brokerGroup: group, nodeId } = settings;
  const lock = await lockDataDirectory(dataDir);
  lifecycle.opened('data directory lock', () => lock.release());
  if (await FileWitnessStore.existsIn(nodeDisk, `${dataDir}/raft`))
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDir} is the data directory of a witness; give the broker a directory of its own`,
    );
  await requireSupportedData(nodeDisk, dataDir);
  if (await isMarkedExcluded(nodeDisk, dataDir)) throw exclusionError(settings);
  const rejoins = await setAsideSuperseded(nodeDisk, dataDir, logger);
  const supersededFiles = await SupersededFiles.open(nodeDisk, dataDir);
  const expected = { cluster, group, nodeId };
  const known = await readIdentity(nodeDisk, dataDir, expected);
  const mustExist = known !== null;
  const backup = mustExist ? '' : await readRestoredBackupId(nodeDisk, dataDir, expected);
  if (backup !== '' && settings.join) {
    const message = `${dataDir} contains a backup, which starts a new group: remove "join", and list the replicas in "peers"`;
    throw new MqError('CONFIG_INVALID', message);
  }
  await given.copyGuard.open(mustExist || rejoins || backup !== '');
  lifecycle.opened('host record', () => given.copyGuard.close());
  if (!(mustExist || rejoins || settings.join || settings.brokerRole === 'SLAVE'))
    await given.nameGuard.checkFounder();
  const faults = new StorageFaults({
    file: await FaultFile.open(dataDir, logger),
    deleteFile: removeSync,
    clock: given.clock,
    logger,
    onFatal: (error) => {
      if (isMqError(error) && error.code === 'DISK_FAILED') manifest.diskFailed(error);
      given.onFatal(error);
    },
  });
  lifecycle.opened('record of faults', () => faults.close());
  const manifest = await openManifest(given, mustExist);
  const onFatal = faults.failed;
  const options: ReplicaOptions = { ...given, onFatal };
  lifecycle.opened('clock offset', clock.persistLag(manifest, onFatal));

  const installDirectory = `${dataDir}/install`;
  const inbox = await InstallInbox.open({ disk: nodeDisk, directory: installDirectory, logger });
  lifecycle.opened('snapshot inbox', () => inbox.close());
  const diskLatency = new DiskLatency(inodes.disk, systemClock);
  const log = await inbox.openLog({
    disk: diskLatency.disk,
    directory: `${dataDir}/commitlog`,
    config: settings,
    logger,
    clock,
    mustExist,
    onFailure: onFatal,
    onWritten: options.onLogWritten,
    peers: {
      hasPeers: (membership, hasLostEnd) => {
        if (!mustExist) return false;
        const members = namedMembers(membership);
        if (members === null) return given.peers.length > 1;
        return canRecoverLog(settings.nodeId, members, hasLostEnd);
      },
      // A replica that joined, or belongs to a pair, may have peers that only a damaged entry names.
      mayAwaitOperator: mustExist && !(settings.join || isPairRole(settings.brokerRole)),
      tailLost: (last) => manifest.markLogUnverified(last),
      lastWriteLost: async () => {
        if (mustExist) await manifest.markLastWriteLost();
      },
    },
    onDamage: faults.logChanged,
    onLoss: faults.lossAccepted,
    onFileRestored: faults.logFileRestored,
  });
  lifecycle.opened('commit log', async () => {
    await log.close();
    manifest.flushed();
  });
  await faults.watchLog(log);
  const hardState = await openHardState(options, diskLatency.disk, mustExist);
  const backupName = backup === '' ? '' : await leaveBackedUpGroup(log, backup);
  const start = { settings, log, logger };
  const peerRegistry = await openPeerRegistry(options, {
    mustExist,
    named: namedPeers(start),
    joins:
      !mustExist &&
      backup === '' &&
      ((rejoins && given.peers.length <= 1) || (await joinsGroup(start, options.tls.outgoing))),
    incarnation: () => identity.incarnation,
    // The copy may be an old one, so the election must record a divergence.
    onSoleCopy: () => manifest.markLastWriteLost(),
  });
  const savedTerm = (await hardState.load()).term;
  // Only a directory that has all three, log, votes and peers, gets an identity: from then on none
  // may be missing.
  const identity: Identity =
    known ?? (await createIdentity(nodeDisk, dataDir, expected, clock.wallMs(), backupName));

  const snapshot = inbox.local;
  const hasPeers = !peerRegistry.isAlone;
  const { sendDedupWindowMs, maxSendDedupEntries, sendDedupRebuildBytes } = settings;
  const isOff = sendDedupWindowMs === 0 || maxSendDedupEntries === 0;
  const budget = memoryBudget(settings);
  const { consumeQueues, stateStore, state } = await openDerivedStores({
    disk: inodes.disk,
    writeBufferBytes: budget.stateBufferBytes,
    dataDir,
    hasPeers,
    snapshot,
    firstLogIndex: log.firstIndex,
    faults,
    logger,
    lifecycle,
    recover: async (stores) => {
      if (await inbox.install(log, stores.stateStore)) faults.rebuilds('state');
      return openBrokerState({
        ...stores,
        log,
        logger,
        recentSends: isOff ? null : new RecentSends(settings, randomBytes(8)),
        sendDedupRebuildBytes,
        mayBeMissing: hasPeers,
        clock,
        onFatal,
      });
    },
  });
  await new Slicer(clock).run(startGroupClock(clock, state, log));
  const dataFormat = new DataFormat(inodes.disk, dataDir, identity);
  lifecycle.opened('format version', () => dataFormat.close());
  await dataFormat.raise(state.tables.shared.formatVersion);
  state.onFormat.add((version) => void dataFormat.raise(version).catch(onFatal));
  consumeQueues.useJournal();
  const messageIndex = await MessageIndex.open({
    disk: nodeDisk,
    directory: `${dataDir}/index`,
    log,
    appliedIndex: state.appliedIndex,
    collect: collectTerms,
    onReadFailure: faults.readFailed,
    onFatal,
    clock,
    logger,
  });
  lifecycle.opened('message index', () => messageIndex.close());
  state.setTermSink(messageIndex);
  const archive = await ArchiveStore.open({
    disk: nodeDisk,
    directory: `${dataDir}/archive`,
    catalog: () => state.tables.archive.catalog,
    limits: budget.archiveReads,
    clock,
    logger,
  });
  lifecycle.opened('archive', () => archive.close());
  const checkpoints = new Checkpoints({
    state,
    consumeQueues,
    messageIndex,
    stateStore,
    log,
    clock,
    logger,
    settings,
    beforeWrite: () => inodes.untilFree(),
    saved: () => peerRegistry.advanceCopyMarker(),
    onFatal,
  });
  lifecycle.opened('checkpoints', () => checkpoints.stop());

  const transport = openTransport(
    options,
    peerRegistry,
    dataFormat,
    (caller) => log.lastIndex > sharedBackupIndex(identity.incarnation, caller),
    // Removed replicas learn of their removal at the Raft port.
    peerRegistry.isAlone && (log.membership?.removed.length ?? 0) === 0,
  );
  log.setHasReaders(false);
  state.onRoute.add(() => {
    log.setHasReaders(state.role.role === 'leader');
    options.changed();
  });
  const stateSource = new SavedStateSource(stateStore, log, () => checkpoints.save());
  const snapshots = new SnapshotWriter({
    snapshot,
    stateSource,
    checkpoints,
    state,
    log,
    faults,
    clock,
    logger,
  });
  lifecycle.opened('snapshot writer', () => snapshots.close());
  const elections = await ElectionFile.open({ disk: nodeDisk, directory: dataDir, logger });
  lifecycle.opened('election history', () => elections.close());
  const isHeld = startsHeld(start, peerRegistry);
  const reopen = (): void => options.reopen?.();
  const driver = new RaftDriver({
    isHeld,
    beforeTransfer: options.beforeTransfer,
    onSuperseded: options.superseded,
    onPossibleLoss: faults.lossPossible,
    lacksCpu: () => diskLatency.isLoopSaturated && diskLatency.waitMs < HANGING_MS,
    leaderChangeStore: elections,
    id: nodeId,
    voters: peerRegistry.founders === null ? [] : [nodeId, ...peerRegistry.founders],
    onMembers: (members) => {
      options.addresses.follow(members);
      options.changed();
    },
    config: { ...settings, core: settings },
    minInSyncReplicas: () => settings.minInSyncReplicas,
    log,
    hardState,
    flush: settings.flushDiskType === 'ASYNC_FLUSH' ? () => log.makeDurable() : undefined,
    replicaState: peerRegistry,
    logVerification: manifest,
    installSnapshot: { source: stateSource, inbox, received: reopen },
    logRepair: {
      log,
      markLogUnverified: () => manifest.markLogUnverified(null),
      reopen,
      archivedAt: (range) => archivedAt({ archive, state }, log, range),
    },
    transport,
    stateMachine: state,
    clock,
    time: clock,
    random: createPrng(randomBytes(6).readUIntBE(0, 6)),
    logger,
    onFatal,
  });
  lifecycle.opened('raft', () => driver.stop());
  faults.watchReplica({
    status: () => driver.status(),
    completeIndex: () => (state.filling ? 0 : state.appliedIndex),
    abandonCheckpoints: () => checkpoints.abandon(),
    reopen: options.reopen,
  });
  return {
    identity,
    dataFormat,
    faults,
    smallFiles: [dataFormat, manifest, hardState, peerRegistry],
    log,
    diskLatency,
    consumeQueues,
    messageIndex,
    archive,
    stateStore,
    state,
    checkpoints,
    stateSource,
    snapshot,
    snapshots,
    inbox,
    supersededFiles,
    peerRegistry,
    transport,
    driver,
    term: () => Math.max(savedTerm, log.termAt(log.lastIndex), driver.role.term),
    startsHeld: isHeld,
    reopen,
  };
}

/** What {@link NameGuard} compares with other brokers of the same name. */
export function dataClaimOf({ identity, state, peerRegistry, log, term }: Replica): DataClaim {
  // A replica that stays in a recovery has the new term before it has the new members.
  const isCurrent = !isPromotedSince(log.termAt(log.lastIndex), term());
  return {
    term: term(),
    memberIds: isCurrent ? (namedMembers(log.membership)?.map(({ id }) => id) ?? []) : [],
    dataId: dataIdOf(state.tables.shared.secret),
    isFounder: sharedBackupIndex(identity.incarnation, identity.incarnation) > 0,
    isAlone: peerRegistry.isAlone && (namedMembers(log.membership)?.length ?? 1) === 1,
    isLeader: state.role.role === 'leader',
  };
}

/** How the last run ended. Opened before the log and closed after it. */
async function openManifest(options: ReplicaOptions, isKnown: boolean): Promise<BootManifest> {
  const { settings, logger, lifecycle } = options;
  const manifest = await BootManifest.open({
    disk: options.inodes.disk,
    directory: `${settings.dataDir}/raft`,
    logger,
    isKnown,
    bootId: await readBootId(settings.bootIdFile, logger),
    unsynced: settings.flushDiskType === 'ASYNC_FLUSH',
    mark: (path, text) => writeFileSync(path, text),
  });
  lifecycle.opened('boot manifest', () => manifest.close());
  return manifest;
}

/** Term and vote, read now: the driver is given what was read. */
async function openHardState(
  options: ReplicaOptions,
  disk: Disk,
  mustExist: boolean,
): Promise<HardStateStore & SmallFile> {
  const { settings, logger, lifecycle } = options;
  const directory = `${settings.dataDir}/raft`;
  const store = new FileHardStateStore({ disk, directory, mustExist, logger });
  lifecycle.opened('term and vote', () => store.close());
  const loaded = await store.load();
  return {
    load: () => Promise.resolve(loaded),
    save: (state) => store.save(state),
    repair: () => store.repair(),
  };
}

/** Opens the peer registry, which detects replicas that lost or copied their data directory. */
async function openPeerRegistry(
  options: ReplicaOptions,
  found: Pick<PeerRegistryOptions, 'mustExist' | 'named' | 'joins' | 'incarnation' | 'onSoleCopy'>,
): Promise<PeerRegistry> {
  const { settings, peers, logger, lifecycle, onFatal } = options;
  const peerRegistry = await PeerRegistry.open({
    disk: options.inodes.disk,
    directory: `${settings.dataDir}/raft`,
    logger,
    peers: peers.map((peer) => peer.nodeId).filter((id) => id !== settings.nodeId),
    hasStableInodes: settings.stableInodes,
    ...found,
    session: randomBytes(8).toString('hex'),
    onFailure: onFatal,
  });
  lifecycle.opened('peer registry', () => peerRegistry.close());
  return peerRegistry;
}

function openTransport(
  options: ReplicaOptions,
  peerRegistry: PeerRegistry,
  dataFormat: DataFormat,
  hasLog: (incarnation: string) => boolean,
  listensLater: boolean,
): TcpTransport {
  const { settings, authorizer, tls, addresses, logger, groupClock: clock } = options;
  const configured = memberAddresses(options.copyGuard.peers);
  return new TcpTransport({
    cluster: settings.cluster,
    group: settings.brokerGroup,
    nodeId: settings.nodeId,
    peerRegistry,
    hasLog,
    host: settings.host,
    port: settings.raftPort,
    peers: settings.join ? new Map() : configured,
    // With `join`, `peers` may be outdated.
    hints: (id) => [configured.get(id) ?? [], options.hints(id)].flat(),
    ownAddress: () => addresses.memberAddressOf(settings.nodeId)!,
    onReached: (reached) => {
      if (addresses.reach(reached)) options.moved();
    },
    onCalled: (address) => {
      if (addresses.calledAt(address)) options.moved();
    },
    versions: () => ({ min: dataFormat.version, max: FORMAT_VERSION_MAX }),
    clientAddress: () => addresses.introduction,
    guard: replicaGuard({ settings, authorizer, copyGuard: options.copyGuard, logger }),
    isWitnessReport,
    copyNote: () => options.copyGuard.note,
    tls: tls.port('raft'),
    connect: (isWitness) => (isWitness ? tls.toWitness : tls.outgoing)?.dial,
    listensLater,
    onDismissed: options.dismissed,
    onExcluded: options.excluded,
    reporter: options.reporter,
    clientAddressOf: (peer, address, isWitness) => {
      if (address.startsWith(WITNESS_ON)) options.witnessRunsOn(address.slice(WITNESS_ON.length));
      else if (!isWitness) addresses.learn(peer, address);
    },
    logger,
    clock,
  });
}
