/*
 * The `groups` workload: metadata synchronization, message group placement, reassignment and
 * decommissioning across two broker groups.
 *
 * Metadata must converge after partitions, and FIFO order must hold across a reassignment. Called
 * by run/run-seed.ts.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Prng } from '@raftmq/base';
import { METADATA, type MetadataRecord } from '@raftmq/broker-store/schema';
import { type Command } from '@raftmq/broker/internal';
import { isGroupTopic } from '@raftmq/protocol';
import { type BrokerApplication } from '../broker/broker-application.js';
import { BrokerLoad, clientNetwork, type ClusterContext } from '../broker/broker-load.js';
import { type BrokerScenario } from '../broker/broker-scenario.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type ClientTools } from '../broker/clients.js';
import { Cluster } from '../cluster/cluster.js';
import { type Mutation } from '../cluster/mutations.js';
import { type World } from '../world.js';
import { ClusterAdministrator, MetadataChurnClient } from './cluster-clients.js';
import { GroupLinks } from './group-links.js';
import { mutateMoves } from './group-mutations.js';
import { DecommissionClient } from './decommission-client.js';
import { OrderedProducer, type WatchedMember } from './ordered-producer.js';
import { commandsOf, MetadataOracle } from './metadata-oracle.js';

/** Ids of the nodes of the second broker group begin here. */
const SECOND_FROM_ID = 10;

interface BrokerGroup extends WatchedMember {
  readonly cluster: Cluster<BrokerApplication>;
  readonly load: BrokerLoad;
}

/**
 * Two broker groups of one cluster, each with its own clients and faults, and sometimes partitioned
 * from each other. Both must converge on the same topics and consumer groups.
 */
export class TwoGroups {
  readonly groups: readonly BrokerGroup[];
  readonly #world: World;
  readonly #scenario: BrokerScenario;
  readonly #mutation: Mutation | null;
  readonly #links: GroupLinks;
  readonly #metadataOracle = new MetadataOracle();
  /** When the second one joins. */
  readonly #joinsAtMs: number;
  #administrator: ClusterAdministrator | null = null;
  #churn: MetadataChurnClient | null = null;
  #ordered: OrderedProducer | null = null;
  #decommissioner: DecommissionClient | null = null;

  constructor(world: World, scenario: BrokerScenario, random: Prng, mutation: Mutation | null) {
    const { unitMs, cluster } = scenario;
    this.#world = world;
    this.#scenario = scenario;
    this.#mutation = mutation;
    const draw = random.fork('groups');
    const network = clientNetwork(world, draw, scenario);
    this.#joinsAtMs = draw.withProbability(0.3) ? draw.next() * cluster.safetyMs * 0.7 : 0;
    this.#links = new GroupLinks(world, draw.fork('links'), {
      network,
      members: () => this.groups,
      unitMs,
      cutEveryMs: unitMs * draw.pick([2, 6, Infinity]),
      cutMaxMs: unitMs * draw.pick([2, 10, 30]),
      mutation,
    });
    const faultRandom = draw.fork('strikes');
    const faultProbability = cluster.leaderStays ? 0 : faultRandom.pick([0, 0.1, 0.4]);
    const resetGroups = new Set<string>();
    this.groups = ['sim', 'sim-b'].map((brokerGroup, i) => {
      const clusterContext: ClusterContext = {
        brokerGroup,
        network,
        resetGroups,
        sync: (application, context) => {
          mutateMoves(mutation, application.messaging);
          return this.#links.sync(brokerGroup, application, context);
        },
        administrator: (tools) => this.#administratorOf(tools),
        allConsumed: () => this.groups.every(({ load }) => load.consumed),
        committed: (entry, results, nodes) => {
          const at = nodes.find(({ application }) => application?.appliedIndex === entry.index)!;
          const { table } = at.application!.messaging.cluster;
          this.#metadataOracle.committed(brokerGroup, entry, results, table);
          const overtaking = this.#ordered?.overtaking() ?? null;
          if (overtaking !== null) world.violate('order-across-groups', overtaking);
          if (commandsOf(entry).some(isStepOfMove) && faultRandom.withProbability(faultProbability))
            this.groups[i]!.cluster.nemesis.injectSoon(at, unitMs * 0.05);
        },
      };
      const { core } = cluster;
      // One entry at a time would be too slow for all that these clients ask.
      const maxAppendBytes = Math.max(2_048, core.maxAppendBytes!);
      const firstNodeId = i * SECOND_FROM_ID;
      const own = {
        ...scenario,
        cluster: { ...cluster, core: { ...core, maxAppendBytes }, firstNodeId },
      };
      let load: BrokerLoad;
      const replicas = new Cluster<BrokerApplication>(
        world,
        own.cluster,
        random.fork(brokerGroup),
        mutation,
        (forLoad, acked) =>
          (load = new BrokerLoad(world, forLoad, own, mutation, acked, clusterContext)),
      );
      return {
        brokerGroup,
        cluster: replicas,
        nodes: replicas.nodes,
        load: load!,
        watch: load!.watch,
      };
    });
  }

  async safetyPhase(): Promise<void> {
    const [first, second] = this.groups;
    first!.cluster.start();
    if (this.#joinsAtMs === 0) second!.cluster.start();
    else this.#world.schedule(this.#joinsAtMs, null, 'join', () => second!.cluster.start());
    this.#links.start();
    await this.#world.run(() => this.#world.nowMs >= this.#scenario.cluster.safetyMs);
  }

  async livenessPhase(): Promise<void> {
    this.#links.heal();
    this.#churn!.stop();
    this.#ordered!.stop();
    this.#decommissioner!.stop();
    for (const { cluster } of this.groups) cluster.heal();
    // By then, all delayed requests have arrived.
    const quietAtMs = this.#world.nowMs + this.#scenario.clientTimeoutMs * 2.5;
    await this.#world.run(() => this.#world.nowMs >= quietAtMs);
    await this.#agree();
    // The administrator, which resumes parked transactions, stops with the first broker group.
    const deadlineMs = this.#world.nowMs + this.#scenario.cluster.livenessMs;
    await this.#world.run(
      () =>
        this.#world.nowMs >= deadlineMs ||
        (this.#decommissioner!.ended && this.groups.every(({ load }) => load.decided)),
    );
    if (!this.#decommissioner!.ended) this.#world.violate('move-ends', this.#decommissioner!.state);
    for (const { cluster } of this.groups) await cluster.converge();
    await this.#agree();
  }

  #administratorOf(tools: ClientTools): ClusterAdministrator {
    if (this.#churn === null) {
      this.#churn = new MetadataChurnClient(tools, this.groups);
      this.#churn.start();
      this.#ordered = new OrderedProducer('ordered', tools, this.groups, this.#mutation);
      this.#ordered.start();
      this.#decommissioner = new DecommissionClient(tools, this.groups);
      this.#decommissioner.start();
    }
    return (this.#administrator ??= new ClusterAdministrator(tools, this.groups));
  }

  /** Both have the same topics and consumer groups, and in the end those of the scenario. */
  async #agree(): Promise<void> {
    const world = this.#world;
    const { livenessMs } = this.#scenario.cluster;
    const deadlineMs = world.nowMs + livenessMs;
    for (;;) {
      const done = (): boolean =>
        this.#administrator!.ready && this.#churn!.ended && this.#ordered!.ended && this.#isEqual();
      await world.run(() => world.nowMs >= deadlineMs || done());
      const difference = this.groups
        .map((group) => this.#difference(group))
        .find((one) => one !== null);
      if (!done() || difference !== undefined) {
        world.violate(
          'metadata-convergence',
          `the metadata of the broker groups did not converge within ${livenessMs.toFixed(0)} ms${difference ?? ''}`,
        );
      }
      const fault = this.#ordered!.fault();
      if (fault !== null) world.violate('one-owner', fault);
      for (const group of this.groups) this.#check(group);
      if (this.#isAsWanted()) return;
      // A concurrent change in the other broker group won, so apply the scenario again.
      this.#administrator!.finish();
    }
  }

  #isEqual(): boolean {
    const [a, b] = this.groups.map(
      ({ nodes }) => leaderOf(nodes)?.application?.messaging.cluster.table,
    );
    if (a === undefined || b === undefined || !a.joined || !b.joined) return false;
    if (a.pending.size + b.pending.size > 0) return false;
    return a.checksums.every((sum, at) => sum === b.checksums[at]);
  }

  /** Describes how a broker group differs from its own metadata records; null = no difference. */
  #difference({ brokerGroup, nodes }: BrokerGroup): string | null {
    const messaging = leaderOf(nodes)?.application?.messaging;
    if (messaging === undefined) return `: ${brokerGroup} has no leader`;
    const { metadata, cluster } = messaging;
    const { table } = cluster;
    for (const record of [...table.records('topic'), ...table.records('group')]) {
      const name = record.key.slice(6);
      const isTopic = record.key.startsWith('topic/');
      const wanted = wantedAt(brokerGroup, record);
      const served = isTopic ? metadata.topic(name) : metadata.group(name);
      if (!isDeepStrictEqual(served, wanted))
        return `: ${record.key} is ${JSON.stringify(served)} at ${brokerGroup}, not ${JSON.stringify(wanted)}`;
    }
    return null;
  }

  #isAsWanted(): boolean {
    const { topics, groups } = this.#scenario;
    return this.groups.every(({ nodes }) => {
      const { metadata } = leaderOf(nodes)!.application!.messaging;
      return (
        topics.every((topic) => isDeepStrictEqual(metadata.topic(topic.name), topic)) &&
        groups.every(({ config }) => isDeepStrictEqual(metadata.group(config.name), config))
      );
    });
  }

  /** Checks that the records match the newest user changes, and that deleted data is gone. */
  #check({ brokerGroup, nodes, load }: BrokerGroup): void {
    const { table } = leaderOf(nodes)!.application!.messaging.cluster;
    for (const [key, { value }] of this.#metadataOracle.changes) {
      // A broker creates a deleted retry or dead-letter topic again when it needs the topic.
      if (value === null && isGroupTopic(key.slice('topic/'.length))) continue;
      const last = settingsOf(key, value);
      const is = settingsOf(key, table.value(key));
      if (isDeepStrictEqual(last, is)) continue;
      this.#world.violate(
        'newest-change-stands',
        `the last change set ${key} to ${JSON.stringify(last)}, but ${brokerGroup} has ${JSON.stringify(is)}`,
      );
    }
    const { oracle } = load.watch;
    for (const record of [...table.records('topic'), ...table.records('group')]) {
      const kind = record.key.slice(0, 5);
      const name = record.key.slice(6);
      const isTopic = kind === 'topic';
      const createdAt = (isTopic ? oracle.topics : oracle.groups).get(name)?.epoch ?? Infinity;
      const createdAfter = this.#metadataOracle.createdAfter(brokerGroup, record.key);
      if (createdAt > createdAfter) continue;
      this.#world.violate(
        'deleted-is-gone',
        `${record.key} in ${brokerGroup} was created at entry ${createdAt}, but was deleted when the log ended at ${createdAfter}`,
      );
    }
  }
}

function isStepOfMove(command: Command | null): boolean {
  return (
    command?.kind === 'merge-metadata' &&
    command.records.some(({ key }) => /^(placement|fences|finished|broker-state)\//.test(key))
  );
}

function leaderOf(nodes: readonly BrokerNode[]): BrokerNode | undefined {
  return nodes.find(({ role }) => role.writable);
}

/** The topic or consumer group as the record has it; null = it is not to be there. */
function wantedAt(brokerGroup: string, { key, value }: MetadataRecord): object | null {
  const isTopic = value !== null && key.startsWith('topic/');
  const isOnOtherGroups =
    isTopic && METADATA.decode('topic', value).brokerGroups?.includes(brokerGroup) === false;
  return isOnOtherGroups ? null : settingsOf(key, value);
}

function settingsOf(key: string, value: Buffer | null): object | null {
  if (value === null) return null;
  return key.startsWith('group/')
    ? METADATA.decode('group', value)
    : METADATA.decode('topic', value).topic;
}
