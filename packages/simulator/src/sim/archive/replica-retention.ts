import { defaultsOf, type Prng } from '@raftmq/base';
import { type ArchiveFiles } from '@raftmq/broker-store';
import {
  brokerSettings,
  DiskWatermark,
  LiveSettings,
  openRetention,
  openRetentionInputs,
  type MessagingService,
  type Retention,
  type RetentionInputs,
} from '@raftmq/broker/internal';
import { type ArchiveParts } from '../broker/broker-application.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type RetentionChecker } from './retention-checker.js';
import { type StepFaults } from './steps.js';

interface ReplicaRetentionOptions extends ArchiveParts {
  readonly node: BrokerNode;
  readonly archive: ArchiveFiles;
  readonly archiveBucket: string;
  readonly retention: RetentionChecker;
  readonly faults: StepFaults;
  readonly random: Prng;
  readonly unitMs: number;
  /** Calls another replica. Resolves with null if it does not respond. */
  readonly call: <T>(id: number, run: (peer: ReplicaRetention) => Promise<T>) => Promise<T | null>;
}

type Method = keyof Retention['peerHandlers'];

/**
 * The production retention of one simulated process. Its disk has the real size of the log and the
 * archive in use, but no write fails when that exceeds the disk, and producers ignore the refusals.
 */
export class ReplicaRetention {
  readonly inputs: RetentionInputs;
  readonly #options: ReplicaRetentionOptions;
  readonly #disk: DiskWatermark;
  #retention!: Retention;
  #isStopped = false;

  constructor(options: ReplicaRetentionOptions) {
    const { node, context, state, archive, archiveBucket, retention } = (this.#options = options);
    const { log, clock, logger } = context;
    const { settings: limits, overruledIds } = retention.setup;
    const settings = { ...defaultsOf(brokerSettings), ...limits, archiveBucket, nodeId: node.id };
    if (overruledIds.some((id) => id === node.id)) settings.diskRetention = 'all';
    this.#disk = new DiskWatermark({
      clock,
      logger,
      settings,
      path: context.directory,
      intervalMs: Infinity,
      usage: async () => {
        const totalBytes = retention.diskBytes(node.id, state.appliedIndex);
        const usedBytes = log.endPosition - log.firstPosition + archive.sizeBytes;
        return { totalBytes, usedBytes, freeBytes: Math.max(0, totalBytes - usedBytes) };
      },
    });
    const members = (): readonly { id: number; voter: boolean }[] =>
      node.driver?.status().members ?? [];
    const ask = (id: number, method: Method, request: never): Promise<unknown> =>
      options.call(id, async (peer) => peer.#retention.peerHandlers[method].unary(request));
    const askOthers = async (method: Method, request: never): Promise<unknown[]> => {
      const others = members().filter(({ id }) => id !== node.id);
      const responses = await Promise.all(others.map(({ id }) => ask(id, method, request)));
      return responses.flatMap((response) => (response === null ? [] : { response }));
    };
    this.inputs = openRetentionInputs({
      clock,
      logger,
      groupClock: clock,
      disk: this.#disk,
      live: new LiveSettings(settings, logger),
      replica: { ...options, log },
      members: {
        get peers() {
          return members().map(({ id }) => ({ nodeId: id }));
        },
        get voters() {
          return members().flatMap(({ id, voter }) => (voter ? id : []));
        },
        serves: () => true,
      },
      peers: () => ({ ask, askOthers }) as never,
    });
  }

  attach(messaging: MessagingService, archiver: { readonly lacksSpace: boolean }): void {
    this.#retention = openRetention(this.inputs, messaging, archiver);
  }

  start(): void {
    this.#retention.loop.start();
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#retention.loop.close();
  }

  #schedule(): void {
    const { context, random, unitMs } = this.#options;
    context.clock.setTimer(unitMs * random.next(), () => {
      this.#disk.check().then(() => this.#checked(), context.onFatal);
    });
  }

  /** The interval of retention is long for a run, so an operator also starts passes. */
  #checked(): void {
    if (this.#isStopped) return;
    const { node, faults, random } = this.#options;
    const { cluster, role } = node.application!.messaging;
    if (role.writable && !cluster.table.joined) cluster.open('sim', true).catch(() => undefined);
    this.#retention.diskChecked();
    if (this.inputs.disks.refusedTopics.size > 0) faults.count('topic refused');
    if (faults.isActive && random.withProbability(0.7)) void this.#retention.loop.runNow();
    this.#schedule();
  }
}
