import { schedulerOf, type Prng } from '@raftmq/base';
import {
  ArchiveStore,
  SupersededFiles,
  writeArchiveFile,
  type ArchiveFileInfo,
  type ArchiveJob,
  type Verifiable,
} from '@raftmq/broker-store';
import {
  Archiver,
  ArchiveSync,
  ArchiveTier,
  BucketScrub,
  NextOffsets,
  ObjectHealth,
  PairChanges,
  type PairChangesOptions,
  RecordsProposer,
  RemoteArchive,
  selectRecords,
  type ArchivePeers,
  type ArchiveSyncOptions,
  type Command,
} from '@raftmq/broker/internal';
import {
  type ArchiveParts,
  type BrokerApplication,
  type OpenedArchive,
} from '../broker/broker-application.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type DiskError } from '../disk.js';
import { type World } from '../world.js';
import { type ArchiveChecker } from './archive-checker.js';
import { DISK_BYTES, type ArchiveSetup } from './archive-scenario.js';
import { type Copies } from './copies.js';
import { ReplicaRetention } from './replica-retention.js';
import { type RetentionChecker } from './retention-checker.js';
import { type SimBucket } from './sim-bucket.js';
import { type Step, type StepFaults } from './steps.js';

/** What the archives of all processes share. */
export interface ArchiveSite {
  readonly world: World;
  readonly random: Prng;
  readonly unitMs: number;
  readonly setup: ArchiveSetup;
  readonly faults: StepFaults;
  readonly checker: ArchiveChecker;
  readonly retention: RetentionChecker;
  readonly bucket: SimBucket;
  readonly copies: Copies;
  readonly nodes: () => readonly BrokerNode[];
  readonly freeBytes: (node: BrokerNode) => number;
}

type Parts = ArchiveParts & { readonly supersededFiles: SupersededFiles };

/** The archive of a node's process; null unless the process serves. */
export function archiveOf(node: BrokerNode | undefined): ReplicaArchive | null {
  return node?.serving === true ? (node.application!.archive as ReplicaArchive) : null;
}

/** The production archive code of one simulated process. */
export class ReplicaArchive implements OpenedArchive {
  readonly store: ArchiveStore;
  readonly retention: ReplicaRetention | null = null;
  /** The name of the file that a job is writing. */
  jobName: string | null = null;
  /** Whether the replica verifies the copies of its damaged log, or has done so and discards it. */
  isDiscardingLog = false;
  /** These exist once the driver does. */
  archiver!: Archiver;
  sync!: ArchiveSync;
  health!: ObjectHealth;
  #remote!: RemoteArchive;
  #bucketScrub!: BucketScrub;
  #tier!: ArchiveTier;
  #proposer!: RecordsProposer;
  readonly #site: ArchiveSite;
  readonly #node: BrokerNode;
  readonly #parts: Parts;
  #promotionBegins = (): void => undefined;
  #stopped: Promise<unknown> | null = null;

  static async open(site: ArchiveSite, node: BrokerNode, parts: ArchiveParts) {
    const store = await ArchiveStore.open({
      ...parts.context,
      directory: `${parts.context.directory}/archive`,
      catalog: () => parts.state.tables.archive.catalog,
      limits: { ...site.setup.store, pageRows: site.setup.write.pageRows },
    });
    const supersededFiles = await SupersededFiles.open(parts.context.disk, parts.context.directory);
    return new ReplicaArchive(site, node, { ...parts, supersededFiles }, store);
  }

  private constructor(site: ArchiveSite, node: BrokerNode, parts: Parts, store: ArchiveStore) {
    this.#site = site;
    this.#node = node;
    this.#parts = parts;
    this.store = store;
    const verifyData = store.verifyData.bind(store);
    store.verifyData = (file) => {
      site.checker.verificationBegins(node, file.name);
      return verifyData(file);
    };
    const { inbox } = parts.context;
    const prepare = inbox.prepare.bind(inbox);
    const mayDiscardLog = inbox.mayDiscardLog.bind(inbox);
    inbox.prepare = (source) => {
      site.checker.installs.snapshotNeeded(node);
      return prepare(source);
    };
    inbox.mayDiscardLog = async (source) => {
      this.isDiscardingLog = true;
      site.checker.installs.snapshotNeeded(node);
      site.checker.discardBegins(node);
      return (this.isDiscardingLog = await mayDiscardLog(source));
    };
    if (site.retention.setup.cause === 'purge') return;
    this.retention = new ReplicaRetention({
      ...site,
      ...parts,
      node,
      archive: store,
      archiveBucket: site.setup.settings.archiveBucket,
      call: (id, run) => this.#call(id, (peer) => run(peer.retention!)),
    });
  }

  attach(application: BrokerApplication): void {
    const { setup, bucket, random, freeBytes } = this.#site;
    const { context, state } = this.#parts;
    const node = this.#node;
    const { tables } = state;
    const proposer: ConstructorParameters<typeof RecordsProposer>[0] = {
      propose: (proposal) => {
        application.propose(proposal);
        void this.#after('propose', random.next() * 0.02);
      },
      extend: () => false,
    };
    const shared = {
      ...context,
      ...this.#parts,
      archive: this.store,
      bucket: bucket.attach(node),
      settings: setup.settings,
      table: () => tables.archive,
      status: () => node.driver!.status(),
      propose: (command: Command) => this.#proposer.command(command),
      isDiskShort: () => this.#site.nodes().some((one) => freeBytes(one) < DISK_BYTES),
    };
    this.#proposer = new RecordsProposer(proposer, new NextOffsets(tables), tables);
    this.#remote = new RemoteArchive({ ...shared, replicaId: `n${node.id}`, limits: setup.remote });
    this.#attachHealth({ ...shared, remote: this.#remote, marks: this.store.marks });
    this.#tier = new ArchiveTier({
      ...shared,
      remote: this.#remote,
      health: this.health,
      files: this.store,
      role: () => state.role,
      newId: () => random.integer(0, 2 ** 30).toString(36),
      limits: setup.tier,
    });
    this.archiver = new Archiver({
      ...shared,
      proposer,
      disk: { usage: async () => this.#usage() },
      tier: this.#tier,
      runJob: (job) => this.#run(job),
      limits: setup.archiver,
    });
    this.sync = new ArchiveSync({ ...shared, ...this.#syncOptions() });
    this.retention?.attach(application.messaging, this.archiver);
    tables.archive.watchers.add(() => void this.#after('apply', 0));
  }

  #attachHealth(shared: Omit<ConstructorParameters<typeof ObjectHealth>[0], 'ask'>): void {
    const { setup, unitMs } = this.#site;
    const health = (this.health = new ObjectHealth({
      ...shared,
      ask: async (id, check) =>
        (await this.#call(id, (peer) => peer.health.serve(check))) ?? 'unknown',
      limits: { retryMs: unitMs, chunkBytes: setup.tier.chunkBytes },
    }));
    this.#bucketScrub = new BucketScrub({ ...shared, health });
    this.store.readRemote = this.#remote.read;
    this.store.onRemoteDamage.add((file) => health.suspect(file, 'data'));
  }

  start(): void {
    this.retention?.start();
    for (const loop of [this.#remote, this.health, this.#tier, this.archiver, this.sync])
      loop.start();
    this.#scrub(this.store);
    const bucket = this.#bucketScrub;
    this.#scrub({
      verify: (cursor, bytesMax) =>
        bucket
          .verify(cursor, bytesMax)
          .catch(() => ({ next: bucket.skip(cursor), sizeBytes: 0, damaged: 0 })),
    });
  }

  stop(): void {
    this.retention?.stop();
    this.#tier.close();
    this.health.close();
    this.#remote.close();
    this.#stopped = Promise.all([this.archiver.close(), this.sync.close()]);
  }

  async close(): Promise<void> {
    await this.#stopped;
    await this.store.close();
  }

  /** Whether the replica reports that it has all its data. */
  get isComplete(): boolean {
    return this.sync.completeness.isComplete;
  }

  /** Whether the replica knows that its copy of a file is damaged. */
  hasNoticed(name: string): boolean {
    return this.store.isDamaged(name);
  }

  /** The objects that the replica reports as missing or damaged. */
  damagedObjects(): readonly string[] {
    return this.health.damaged;
  }

  /** The location of the file with this position in the replica's catalog; '' if it has none. */
  locationAt(position: number): string {
    const { files } = this.store.catalog;
    return files.findLast(({ fromPosition }) => fromPosition <= position)?.location ?? '';
  }

  /** Runs `raftmq raft promote` while the master does not respond. */
  promote(begins: () => void, allowMessageLoss: boolean): Promise<unknown> {
    const { context, state } = this.#parts;
    const driver = this.#node.driver!;
    const masterId = 1 - this.#node.id;
    const unreachable = { service: () => ({ unary: () => Promise.reject(new Error('down')) }) };
    const unused = {
      settings: { ...this.#site.setup.settings, nodeId: this.#node.id },
      transport: {},
      addresses: {
        voters: [masterId],
        ofPeer: () => ({ nodeId: masterId, host: 'master', port: 1 }),
      },
      channel: () => unreachable,
    } as unknown as Pick<PairChangesOptions, 'settings' | 'transport' | 'addresses' | 'channel'>;
    this.#promotionBegins = begins;
    return new PairChanges({
      ...context,
      ...unused,
      driver: {
        status: () => driver.status(),
        changeMembers: (...change) => driver.changeMembers(...change),
        promote: (dryRun) => driver.promote(dryRun),
      },
      offsets: this.#node.application!.messaging.clientManagedOffsets,
      tables: state.tables,
      archiveSync: this.sync,
    }).promote({ brokerGroup: 'sim', dryRun: false, allowMessageLoss });
  }

  /** Proposes a change that was planned earlier, and that the state machine must reject. */
  proposeStale(command: Command): void {
    this.#site.world.schedule(0, this.#parts.context.simProcess, 'stale proposal', () => {
      if (this.#stopped !== null) return;
      this.#site.faults.count('stale proposal');
      this.#proposer.command(command).catch(() => undefined);
    });
  }

  #usage() {
    const freeBytes = this.#site.freeBytes(this.#node);
    return { freeBytes, totalBytes: DISK_BYTES, usedBytes: DISK_BYTES - freeBytes };
  }

  #syncOptions() {
    const { faults, setup } = this.#site;
    const node = this.#node;
    const driver = this.#node.driver!;
    const disk = {
      ...this.#usage(),
      check: async (): Promise<void> => void Object.assign(disk, this.#usage()),
    };
    return {
      driver: {
        status: () => driver.status(),
        promote: (dryRun) => {
          if (dryRun !== true && driver.promote(true) === null) this.#promotionBegins();
          return driver.promote(dryRun);
        },
        transferLeadership: (target) => {
          faults.count('handover');
          return driver.transferLeadership(target);
        },
      },
      stateSource: node.stateSource!,
      peers: this.#peers(),
      disk,
      archiver: this.archiver,
      objects: this.health,
      reopen: () => this.#parts.context.restart('stop'),
      limits: setup.sync,
    } satisfies Partial<ArchiveSyncOptions>;
  }

  /** Ends a step within `delayUnits` election timeouts. It never resolves if the process ends. */
  #after(step: Step, delayUnits: number): Promise<void> {
    const { world, faults, unitMs } = this.#site;
    const { simProcess } = this.#parts.context;
    return new Promise((resolve) => {
      world.schedule(delayUnits * unitMs, simProcess, step, () => {
        faults.after(step, this.#node);
        world.schedule(0, simProcess, 'next step', resolve);
      });
    });
  }

  async #run(job: ArchiveJob): Promise<ArchiveFileInfo> {
    const { checker, faults, setup, random, nodes } = this.#site;
    const { context, state } = this.#parts;
    const { term, writable } = state.role;
    checker.jobStarted(this.#node, job);
    this.#countKind(job);
    await this.#after('job: start', faults.strikes(0.15) ? 2 * random.next() : 0);
    this.jobName = job.name;
    const add = await writeArchiveFile(context.disk, job, selectRecords, setup.write).finally(
      () => (this.jobName = null),
    );
    checker.jobEnded(this.#node, job, add);
    if (!writable) {
      checker.file(add.name).listedAt = state.tablesIndex;
      return add;
    }
    const successor = nodes().find(({ role }) => role.writable && role.term > term);
    const remove = job.files.map(({ name }) => name);
    const change = { kind: 'replace-files', term, remove, add, dropBefore: 0 } as const;
    archiveOf(successor)?.proposeStale(change);
    if (faults.strikes(0.05)) {
      this.proposeStale({ ...change, term: term - 1 });
      await schedulerOf(context.clock).wait('background');
    }
    return add;
  }

  #countKind({ fromPosition, files, segments }: ArchiveJob): void {
    const { faults } = this.#site;
    const table = this.#parts.state.tables.archive;
    if (fromPosition === table.catalog.endPosition) faults.count('file archived');
    else if (segments.length > 0 || files.some(({ name }) => table.file(name) === undefined))
      faults.count('file regenerated');
    else faults.count(files.length > 1 ? 'files merged' : 'file rewritten');
    if (files.some(({ name, location }) => location !== '' && this.store.holds(name, 'data')))
      faults.count('file downloaded');
  }

  #peers(): ArchivePeers {
    const { faults } = this.#site;
    return {
      gaps: (id, filesOnly) => this.#call(id, async ({ sync }) => sync.gaps(filesOnly)),
      files: (id, position) => this.#call(id, async ({ sync }) => sync.listFiles(position)),
      inputs: (id, request) => this.#call(id, async ({ sync }) => sync.listInputs(request)),
      entries: (id, request) => this.#call(id, ({ sync }) => sync.readEntries(request)),
      verifyLog: (id, range) => this.#call(id, ({ sync }) => sync.verifyLog(range)),
      hold: (id, files) => this.#call(id, async ({ sync }) => sync.holdFiles(files)),
      read: async (id, request) => {
        const chunk = await this.#call(id, async (peer) => {
          const bytes = await peer.sync.serve(request).then(
            (read) => read ?? Buffer.alloc(0),
            () => null,
          );
          if (bytes?.length) await peer.#after('peer: serve', 0);
          return bytes;
        });
        if (chunk === null) return null;
        await this.#after('peer: receive', 0);
        return faults.strikes(0.01) ? Buffer.alloc(chunk.length) : chunk;
      },
    };
  }

  /** @returns null after a timeout */
  #call<T>(id: number, run: (peer: ReplicaArchive) => Promise<T>): Promise<T | null> {
    const { world, random, faults, unitMs, nodes } = this.#site;
    const { simProcess, clock, onFatal } = this.#parts.context;
    const node = this.#node;
    const other = nodes()[id]!;
    const latencyMs = unitMs * 0.02 * random.next();
    return new Promise((resolve) => {
      const cancel = clock.setTimer(unitMs, () => resolve(null));
      const respond = (value: T): void => {
        if (!other.reaches(node.id) || faults.strikes(0.02)) return;
        cancel();
        world.schedule(latencyMs, simProcess, 'peer response', () => resolve(value));
      };
      world.schedule(latencyMs, other.simProcess, 'peer call', () => {
        const peer = archiveOf(other);
        if (peer !== null && node.reaches(id)) run(peer).then(respond, onFatal);
      });
    });
  }

  #scrub(target: Verifiable, cursor = ''): void {
    const { clock, onFatal } = this.#parts.context;
    clock.setTimer(this.#site.unitMs * (cursor === '' ? 4 : 0.1), () => {
      if (this.#stopped !== null) return;
      target.verify(cursor, 65_536).then(
        ({ next }) => this.#scrub(target, next ?? ''),
        // The broker's scrub also continues after a disk error.
        (error: DiskError) => (error.code === 'EIO' ? this.#scrub(target) : onFatal(error)),
      );
    });
  }
}
