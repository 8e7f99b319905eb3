import { FORMAT_VERSION_MAX, MqError, type Prng } from '@raftmq/base';
import {
  MetadataSync,
  type SyncMetadataResponse,
  type SyncMetadataRequest,
} from '@raftmq/broker/internal';
import { statusCode, type GroupRoute } from '@raftmq/protocol';
import { type RpcChannel } from '@raftmq/rpc';
import { type BrokerApplication } from '../broker/broker-application.js';
import { type BrokerNode, type ClientNetwork } from '../broker/client-network.js';
import { type ApplicationContext } from '../cluster/application.js';
import { type Mutation } from '../cluster/mutations.js';
import { type World } from '../world.js';
import { mutateRecords } from './group-mutations.js';

const CLUSTER = 'sim';
/** The probability that no NameServer responds to a request. */
const NAMESERVERS_SILENT = 0.1;

/** A broker group as others see it. */
export interface Member {
  readonly brokerGroup: string;
  readonly nodes: readonly BrokerNode[];
}

interface LinkOptions {
  readonly network: ClientNetwork;
  readonly members: () => readonly Member[];
  /** The minimum election timeout, which represents one second of real time. */
  readonly unitMs: number;
  /** Mean time between two partitions of the broker groups; Infinity = never. */
  readonly cutEveryMs: number;
  readonly cutMaxMs: number;
  readonly mutation: Mutation | null;
}

/** The network between broker groups: like the client network, plus partitions. */
export class GroupLinks {
  readonly #world: World;
  readonly #random: Prng;
  readonly #options: LinkOptions;
  #cutUntilMs = 0;
  #healed = false;

  constructor(world: World, random: Prng, options: LinkOptions) {
    this.#world = world;
    this.#random = random;
    this.#options = options;
  }

  /** Starts injecting partitions. */
  start(): void {
    const { cutEveryMs, cutMaxMs } = this.#options;
    if (cutEveryMs === Infinity || this.#healed) return;
    const pauseMs = -cutEveryMs * Math.log(1 - this.#random.next());
    this.#world.schedule(pauseMs, null, 'cut groups', () => {
      if (this.#healed) return;
      const lengthMs = this.#random.next() * cutMaxMs;
      this.#world.note(null, `the broker groups are partitioned for ${lengthMs.toFixed(0)} ms`);
      this.#cutUntilMs = Math.max(this.#cutUntilMs, this.#world.nowMs + lengthMs);
      this.start();
    });
  }

  heal(): void {
    this.#healed = true;
    this.#cutUntilMs = 0;
  }

  /** Creates the production metadata synchronization for a process of `brokerGroup`. */
  sync(
    brokerGroup: string,
    { messaging }: BrokerApplication,
    { simProcess, clock, logger }: ApplicationContext,
  ): MetadataSync {
    const { unitMs } = this.#options;
    const own = (): readonly BrokerNode[] =>
      this.#options.members().find((member) => member.brokerGroup === brokerGroup)!.nodes;
    const { metadata } = messaging;
    return new MetadataSync({
      cluster: CLUSTER,
      brokerGroup,
      role: () => messaging.role,
      metadata: messaging.cluster,
      afterSync: () => Promise.resolve(),
      sweep: () => messaging.fences.sweep(),
      isEmpty: () => [...metadata.topics(), ...metadata.groups()].length === 0,
      nameservers: { cluster: async () => this.#routes() },
      format: messaging.format,
      initialFormatVersion: FORMAT_VERSION_MAX,
      peers: { askOthers: async () => [] },
      replicas: () => own().map(({ id }) => ({ nodeId: id, host: hostOf(id), port: 1 })),
      channel: (address) => this.#channel(address, () => simProcess.alive),
      joinAlone: false,
      clock: {
        wallMs: () => clock.wallMs(),
        monotonicMs: () => clock.monotonicMs(),
        setTimer: (delayMs, fire) => clock.setTimer((delayMs * unitMs) / 1_000, fire),
      },
      logger,
    });
  }

  /** The routes that a NameServer would return. */
  #routes(): GroupRoute[] {
    if (!this.#healed && this.#random.withProbability(NAMESERVERS_SILENT))
      throw new Error('no response');
    return this.#options.members().flatMap(({ brokerGroup: group, nodes }) => {
      const serving = nodes.filter((node) => node.serving);
      if (serving.length === 0) return [];
      const term = Math.max(...serving.map(({ role }) => role.term));
      const leaderId = serving.find(({ role }) => role.role === 'leader')?.id ?? -1;
      const replicas = serving.map(({ id: nodeId }) => ({
        nodeId,
        grpcAddress: `${hostOf(nodeId)}:1`,
        remotingAddress: '',
        metricsAddress: '',
        raftAddress: '',
        ageMs: 0,
      }));
      return [{ cluster: CLUSTER, brokerGroup: group, term, leaderId, replicas, topic: null }];
    });
  }

  /** @param isAlive whether the calling process is still running */
  #channel(address: string, isAlive: () => boolean): RpcChannel {
    const node = this.#options
      .members()
      .flatMap(({ nodes }) => nodes)
      .find(({ id }) => address === `${hostOf(id)}:1`)!;
    const unary = async (_method: string, request: SyncMetadataRequest): Promise<object> => {
      const response = await this.#ask(node, request);
      // A dead process never continues.
      if (!isAlive()) return new Promise(() => undefined);
      if (response === null) throw new Error('no response');
      return { result: { code: statusCode.OK }, ...response };
    };
    return { service: () => ({ unary }) } as unknown as RpcChannel;
  }

  /** @returns null when there is no response */
  async #ask(node: BrokerNode, request: SyncMetadataRequest): Promise<SyncMetadataResponse | null> {
    const { network, unitMs, mutation } = this.#options;
    if (this.#isCut) {
      await new Promise<void>((resolve) => {
        this.#world.schedule(unitMs, null, 'cut off', resolve);
      });
      return null;
    }
    const outcome = await network.call(node, {
      label: `sync metadata with n${node.id}`,
      run: async ({ role }) => {
        // A real follower would forward the request; here the caller tries the leader next.
        if (!role.writable) throw new MqError('HA_NOT_AVAILABLE', 'not the leader');
        return node.application!.sync!.exchange.respond(mutateRecords(mutation, request));
      },
    });
    if (outcome.kind !== 'ok' || this.#isCut) return null;
    return mutateRecords(mutation, outcome.value);
  }

  get #isCut(): boolean {
    return this.#world.nowMs < this.#cutUntilMs;
  }
}

function hostOf(nodeId: number): string {
  return `n${nodeId}`;
}
