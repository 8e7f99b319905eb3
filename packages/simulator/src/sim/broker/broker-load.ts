/*
 * The `broker` workload: simulated producers, consumers and an administrator, against the
 * production messaging service and remoting API. It covers deduplication, FIFO order, delayed
 * messages, transactions, retries, the dead-letter queue and lanes.
 *
 * Every response is checked against the committed log (model/). Driven by `Cluster`.
 */
import { type Prng } from '@raftmq/base';
import { retryTopic } from '@raftmq/protocol';
import { type LoggedMessage } from '../../model/logged-message.js';
import { type LoggedHalf } from '../../model/transaction-ledger.js';
import { type Load, type LoadCounts, type Within } from '../cluster/load.js';
import { type Mutation } from '../cluster/mutations.js';
import { losesEntries } from '../cluster/scenario.js';
import { type World } from '../world.js';
import { Administrator } from './administrator.js';
import { BrokerHost, type BrokerApplication, type Neighbors } from './broker-application.js';
import { type BrokerScenario, type SimGroup } from './broker-scenario.js';
import { BrokerChecker } from '../../model/broker-checker.js';
import { countDeferrals, wasDeferred } from './changing-subscriptions.js';
import { ClientNetwork, type BrokerNode } from './client-network.js';
import { type ClientTools, type SimClient } from './clients.js';
import { ModeOperator } from './consume-modes.js';
import { Consumer } from './consumer.js';
import { checkQueues } from './final-checks.js';
import { ClockOperator } from './clock-operator.js';
import { LaneOperator } from './lane-operator.js';
import { Producer } from './producer.js';
import { producerStreams } from './producer-streams.js';
import { FailingReads } from './failing-reads.js';
import { RemotingConsumer } from './remoting-consumer.js';
import { RemotingProducer } from './remoting-producer.js';
import { UnknownClients } from './unknown-clients.js';
import { openRemotingServer } from './remoting-server.js';
import { type Entry } from '@raftmq/raft';

/** Creates the network between the clients of a scenario and its nodes. */
export function clientNetwork(
  world: World,
  random: Prng,
  { clientLatencyMs: latencyMs, clientTimeoutMs: timeoutMs, responseLoss }: BrokerScenario,
): ClientNetwork {
  return new ClientNetwork(world, random.fork('clients'), { latencyMs, timeoutMs, responseLoss });
}

/** What a broker group shares with the other broker groups of its cluster. */
export interface ClusterContext extends Neighbors {
  readonly network: ClientNetwork;
  /** See {@link BrokerChecker.resetGroups}. */
  readonly resetGroups?: Set<string>;
  readonly administrator: (tools: ClientTools) => Administrator;
  /** Whether all broker groups have nothing left to consume. */
  readonly allConsumed: () => boolean;
  /** Called when the next entry of the group's log is first applied on one of `nodes`. */
  committed(entry: Entry, results: readonly unknown[], nodes: readonly BrokerNode[]): void;
}

/** Producers and consumers of a simulated broker group. */
export class BrokerLoad implements Load<BrokerApplication> {
  readonly watch: BrokerChecker;
  readonly #world: World;
  readonly #random: Prng;
  readonly #scenario: BrokerScenario;
  readonly #mutation: Mutation | null;
  readonly #network: ClientNetwork;
  readonly #clusterContext: ClusterContext | null;
  readonly #hosts = new Map<number, BrokerHost>();
  readonly #groups: ReadonlyMap<string, SimGroup>;
  /** The committed entries, if a promotion may lose some. */
  readonly #entries: [Entry, readonly unknown[]][] = [];
  #nodes: readonly BrokerNode[] = [];
  #administrator: Administrator | null = null;
  #clockOperator: ClockOperator | null = null;
  #laneOperator: LaneOperator | null = null;
  #modeOperator: ModeOperator | null = null;
  #unknownClients: UnknownClients | null = null;
  #producers: readonly Producer[] = [];
  #consumers: readonly Consumer[] = [];
  #remotingProducers: readonly RemotingProducer[] = [];
  #remotingConsumers: readonly RemotingConsumer[] = [];
  #isStopped = false;
  #checkedIndex = -1;
  #left: string | null = null;

  constructor(
    world: World,
    random: Prng,
    scenario: BrokerScenario,
    mutation: Mutation | null,
    acked: (node: BrokerNode, index: number) => void,
    clusterContext: ClusterContext | null = null,
  ) {
    this.#clusterContext = clusterContext;
    this.#world = world;
    this.#random = random;
    this.#scenario = scenario;
    this.#mutation = mutation;
    const groups = scenario.groups.concat(scenario.lane ?? []);
    this.#groups = new Map(groups.map((group) => [group.config.name, group]));
    this.#network = clusterContext?.network ?? clientNetwork(world, random, scenario);
    this.watch = new BrokerChecker({
      violate: (invariant, message) => world.violate(invariant, message),
      wants: (group, message) => this.#wants(group, message),
      wasDeferred: (name, message) => {
        const group = this.#groups.get(name);
        return group !== undefined && wasDeferred(this.watch.oracle, group, message);
      },
      resetGroups: clusterContext?.resetGroups,
      keepsLog: scenario.cluster.compactEveryMs === Infinity,
      stored: (index) => {
        // A node that has applied the index holds the committed entry, not a replaced one.
        // After a snapshot install, its log can still end before that index.
        const holders = this.#nodes.filter(
          (node) => (node.application?.appliedIndex ?? 0) >= index && node.log!.lastIndex >= index,
        );
        const holder = holders.find(({ log, closedLog }) => log !== closedLog);
        if (holder !== undefined && holder.log!.firstIndex <= index) acked(holder, index);
      },
    });
    for (const { config, remoting } of groups)
      if (remoting !== undefined) this.watch.listeners.add(config.name);
  }

  get counts(): LoadCounts {
    const { sends, receivedCount, remotingReceivedCount } = this.watch;
    return {
      acked: sends.ackedCount,
      reads: receivedCount,
      remotingAcked: sends.remotingAckedCount,
      remotingReads: remotingReceivedCount,
      pops: this.watch.poppedCount,
      overlaps: this.watch.overlapCount,
      deferrals: countDeferrals(this.watch.oracle, this.#scenario.groups),
      lanes: this.watch.oracle.lanes.counts,
    };
  }

  host(node: number): BrokerHost {
    const { setup } = this.#scenario;
    const random = this.#random.fork(`host ${node}`);
    const streams = producerStreams(
      this.#world,
      random.fork('streams'),
      this.#scenario.clientLatencyMs,
      () => this.#producers,
    );
    const host = new BrokerHost(setup, streams, random, this.#mutation, this.#clusterContext);
    host.onStateLost = (what): void => this.#world.report('state-is-rebuilt', `n${node} ${what}`);
    if (this.#hasReadFaults) host.failingReads = new FailingReads();
    if (this.#scenario.remoting !== undefined) {
      const site = { ...this.#clientTools(), nodeId: node, nodes: () => this.#nodes };
      host.openRemoting = (parts) => openRemotingServer(site, parts);
    }
    this.#hosts.set(node, host);
    return host;
  }

  /** Whether the producers have finished and all transactions are decided. */
  get decided(): boolean {
    const { transactions } = this.watch.oracle;
    return transactions.open === 0 && this.#allProducers().every((producer) => producer.ended);
  }

  keepFromIndex(): number {
    // The broker's retention also keeps the target of a reset in flight; see `Rewinds`.
    if (this.watch.resetsInFlight > 0) return 1;
    let index = Infinity;
    const { oracle } = this.watch;
    for (const { config, topic } of this.#subscriptions()) {
      for (const queueId of oracle.deliveryQueues(topic)) {
        const message = oracle.unconsumed(config.name, topic, queueId);
        if (message !== null) index = Math.min(index, message.index);
      }
    }
    return Math.min(index, this.#firstLaneLetter()?.index ?? Infinity);
  }

  digestAt(index: number): boolean {
    return index % this.#scenario.digestEvery === 0;
  }

  start(nodes: readonly BrokerNode[]): void {
    this.#nodes = nodes;
    const tools = { ...this.#clientTools(), random: this.#random, nodes };
    this.#administrator =
      this.#clusterContext?.administrator(tools) ?? new Administrator('administrator', tools);
    const { producers, lane } = this.#scenario;
    const groups = [...this.#groups.values()];
    this.#producers = Array.from({ length: producers }, (_, i) => new Producer(`p${i}`, tools));
    this.#consumers = groups.flatMap((group) =>
      Array.from(
        { length: group.consumers },
        (_, i) => new Consumer(`${group.config.name}-${i}`, tools, group),
      ),
    );
    this.#remotingProducers = Array.from(
      { length: this.#scenario.remoting?.producers ?? 0 },
      (_, i) => new RemotingProducer(`r${i}`, tools),
    );
    this.#remotingConsumers = groups.flatMap((group) =>
      Array.from(
        { length: group.remoting?.members ?? 0 },
        (_, i) => new RemotingConsumer(`${group.config.name}-r${i}`, tools, group),
      ),
    );
    if (lane !== undefined) {
      const canaries = this.#allConsumers().filter(({ name }) => name.startsWith(lane.config.name));
      // A second broker group follows the record of the lane.
      if (!this.#scenario.cluster.firstNodeId)
        this.#laneOperator = new LaneOperator(tools, canaries);
      // The other producers alone would send a lane only a few messages.
      const topics = this.#scenario.topics.filter(({ name }) => name === lane.topic);
      const scenario = { ...this.#scenario, topics, messagesPerSendMax: 2, keyFraction: 0.5 };
      this.#producers = [...this.#producers, new Producer('lane', { ...tools, scenario })];
    }
    for (const client of this.#clients()) client.start();
    this.#laneOperator?.start();
    if (this.#scenario.remoting?.switchEveryMs !== undefined)
      (this.#modeOperator = new ModeOperator('mode operator', tools)).start();
    if (this.#scenario.remoting?.hasUnknownClients === true)
      this.#unknownClients = new UnknownClients(tools);
    this.#unknownClients?.start();
    if (this.#scenario.hasClockSteps) (this.#clockOperator = new ClockOperator(tools)).start();
    if (this.#hasReadFaults) this.#failNextRead(this.#random.fork('read faults'));
  }

  get #hasReadFaults(): boolean {
    return this.#clusterContext === null && this.#scenario.readFaultEveryMs !== Infinity;
  }

  #failNextRead(random: Prng): void {
    const delayMs = 2 * random.next() * this.#scenario.readFaultEveryMs;
    this.#world.schedule(delayMs, null, 'read fault', () => {
      if (this.#isStopped) return;
      this.#failNextRead(random);
      const leader = this.#nodes.find(({ role }) => role.role === 'leader');
      const node = leader && random.withProbability(0.7) ? leader : random.pick(this.#nodes);
      const hitsAll = random.withProbability(0.2);
      for (const { id, serving } of hitsAll ? this.#nodes : [node]) {
        const planned = serving ? this.#hosts.get(id)!.failingReads!.plan(random, hitsAll) : null;
        if (planned !== null) this.#world.note(id, planned);
      }
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const { failingReads } of this.#hosts.values()) failingReads?.heal();
    this.#network.heal();
    for (const producer of this.#allProducers()) producer.finish();
    this.#administrator!.finish();
    this.#laneOperator?.finish();
    this.#modeOperator?.stop();
    this.#clockOperator?.stop();
    this.#unknownClients?.stop();
    for (const consumer of this.#allConsumers()) consumer.finish();
  }

  nodeDied(node: BrokerNode): void {
    this.#network.nodeDied(node);
    for (const { session } of [...this.#remotingProducers, ...this.#remotingConsumers])
      session?.nodeDied(node);
  }

  committed(entry: Entry, results: readonly unknown[]): void {
    if (losesEntries(this.#scenario.cluster))
      this.#entries.push([{ ...entry, frame: Buffer.from(entry.frame) }, results]);
    this.watch.oracle.entry(entry, results);
    this.#clusterContext?.committed(entry, results, this.#nodes);
  }

  lostBehind(index: number): void {
    if (losesEntries(this.#scenario.cluster)) {
      this.#entries.length = index;
      return this.watch.rewind(this.#entries);
    }
    this.#world.violate(
      'acked-message-lost',
      'a majority lost entries although only a minority lost power',
    );
  }

  async finish(_leader: () => BrokerNode | null, within: Within): Promise<string | null> {
    const sent = (): boolean =>
      this.#administrator!.ready && this.#allProducers().every((producer) => producer.ended);
    await within(sent);
    if (!sent()) return 'a producer did not finish or a topic was not created';
    const { oracle } = this.watch;
    await within(() => oracle.timers.waiting === 0);
    if (oracle.timers.waiting > 0) return `${oracle.timers.waiting} timers did not fire`;
    const { transactions } = oracle;
    await within(() => transactions.open === 0);
    if (transactions.open > 0) return `${transactions.open} transactions were not decided`;
    this.#administrator!.stop();
    // Another broker group may be waiting for consumers here to skip filtered messages.
    await within(() => this.#clusterContext?.allConsumed() ?? this.consumed);
    const left = this.#unconsumed();
    if (left !== null) return `${left} was not consumed`;
    for (const consumer of this.#allConsumers()) consumer.stop();
    this.#laneOperator?.stop();
    const idle = (): boolean =>
      this.#administrator!.ended &&
      this.#laneOperator?.ended !== false &&
      this.#unknownClients?.ended !== false &&
      this.#allConsumers().every((consumer) => consumer.ended) &&
      this.#network.running(this.#nodes).length === 0;
    await within(idle);
    if (!idle()) {
      this.#world.violate(
        'every-promise-settles',
        `no response to ${this.#network.running(this.#nodes).slice(0, 5).join(', ') || 'the consumers'}`,
      );
    }
    return null;
  }

  async verdict(): Promise<void> {
    for (const { id, serving } of this.#nodes)
      if (serving && this.#hosts.get(id)!.failingReads?.mustReopen === true)
        this.#world.violate('reopens-on-read-error', `n${id} still serves after a failed read`);
    for (const node of this.#nodes) await checkQueues(this.#world, node, this.watch.oracle);
    this.#eachSendOnce();
    this.#deadLettersOnce();
  }

  beforeLastStart(node: BrokerNode): void {
    if (this.#random.withProbability(0.5)) this.#hosts.get(node.id)!.wipeState();
  }

  #clients(): readonly SimClient[] {
    return [this.#administrator!, ...this.#allProducers(), ...this.#allConsumers()];
  }

  #allProducers(): readonly (Producer | RemotingProducer)[] {
    return [...this.#producers, ...this.#remotingProducers];
  }

  #allConsumers(): readonly (Consumer | RemotingConsumer)[] {
    return [...this.#consumers, ...this.#remotingConsumers];
  }

  #clientTools(): Omit<ClientTools, 'random' | 'nodes'> {
    const brokerGroup = this.#clusterContext?.brokerGroup ?? 'sim';
    return {
      world: this.#world,
      scenario: this.#scenario,
      network: this.#network,
      watch: this.watch,
      brokerGroup,
    };
  }

  /** Every group with each topic that it must consume, including its retry topic. */
  #subscriptions(): readonly SimGroup[] {
    const { groups, lane } = this.#scenario;
    const wasOpened = lane && this.watch.oracle.lanes.stateOf(lane.config.name) !== null;
    return (wasOpened ? [...groups, lane] : groups).flatMap((group) =>
      group.remoting === undefined
        ? [group]
        : [group, { ...group, topic: retryTopic(group.config.name) }],
    );
  }

  #wants(group: string, message: LoggedMessage): boolean {
    const { lane } = this.#scenario;
    // The group never reads the topic that a canary adds.
    if (group === lane?.config.name && ![lane.topic, retryTopic(group)].includes(message.topic))
      return false;
    const tags = this.#groups.get(group)?.tags ?? null;
    return tags === null || (message.tag !== null && tags.includes(message.tag));
  }

  /** Whether every group has consumed all its messages. Cached until the log grows. */
  get consumed(): boolean {
    return this.#unconsumed() === null;
  }

  #unconsumed(): string | null {
    const { oracle } = this.watch;
    if (this.#checkedIndex === oracle.lastIndex) return this.#left;
    this.#checkedIndex = oracle.lastIndex;
    // Sending a message back starts a new timer.
    this.#left = oracle.timers.waiting > 0 ? 'a retry' : this.#leftInLane();
    for (const { config, topic } of this.#subscriptions()) {
      for (const queueId of oracle.deliveryQueues(topic)) {
        const message = oracle.unconsumed(config.name, topic, queueId);
        if (message === null) continue;
        const where = `${topic}/${queueId}, offset ${message.queueOffset}`;
        this.#left = `${message.messageId} (${where}) by ${config.name}`;
      }
    }
    return this.#left;
  }

  #leftInLane(): string | null {
    const { lane } = this.#scenario;
    const state = lane && this.watch.oracle.lanes.stateOf(lane.config.name);
    if (state === 'open' || state === 'closing') return `the rest of the ${state} lane`;
    return this.#firstLaneLetter() === undefined ? null : 'a dead letter of the closed lane';
  }

  #firstLaneLetter(): LoggedMessage | undefined {
    const { lane } = this.#scenario;
    return lane && this.watch.oracle.lanes.waitingLetters(lane.config.name)[0];
  }

  #eachSendOnce(): void {
    const { sends, oracle } = this.watch;
    for (const id of sends.messageIds) {
      const sent = sends.known(id)!;
      const halves = oracle.transactions.of(sent.topic, id);
      const places = oracle.places(id).filter((place) => place.topic === sent.topic);
      const placed = places.length;
      const ownTimers = oracle.timers.of(id).filter((timer) => timer.topic === sent.topic);
      const kept = ownTimers.filter((timer) => timer.state !== 'fired').length;
      const copies = halves.length === 0 ? placed + kept : this.#visible(id, halves, placed);
      if (sent.acked && copies === 0)
        this.#world.violate('acked-message-lost', `${id} was acknowledged but is not stored`);
      // Retries are deduplicated while the log holds the first copy. A recreated topic may hold one
      // more copy.
      const { compactEveryMs, ownRetention } = this.#scenario.cluster;
      const keepsLog = compactEveryMs === Infinity && !ownRetention;
      const timers = ownTimers.map(({ topicEpoch }) => topicEpoch ?? 0);
      const topics = new Set([...timers, ...places.map(({ topicEpoch }) => topicEpoch)]).size;
      const once = keepsLog ? Math.max(1, topics) : Infinity;
      const requests = sent.attempts - sent.refused;
      // Each remoting request is deduplicated on its own, when a replica forwards it again.
      const perRequest = requests === 0 ? 0 : once * requests;
      if (copies > (sent.protocol === 'grpc' ? Math.min(once, requests) : perRequest)) {
        this.#world.violate(
          'single-entry',
          `${id} is stored ${copies} times after ${sent.attempts} attempts, ${sent.refused} of them rejected`,
        );
      }
    }
  }

  /**
   * Checks that a transactional message is visible once if committed, and otherwise never.
   * @returns the number of times it was stored
   */
  #visible(id: string, halves: readonly LoggedHalf[], placed: number): number {
    const commits = halves.filter((half) => half.state === 'committed').length;
    const mayRepeat = this.watch.sends.known(id)!.protocol === 'remoting';
    if (placed === commits && (halves.length === 1 || mayRepeat)) return halves.length;
    this.#world.violate(
      'transaction-visible',
      `${id} was ${halves.map((half) => half.state).join(', ')}, but is stored ${placed} times`,
    );
  }

  /** One dead letter per message and group, at most. */
  #deadLettersOnce(): void {
    const { sends, oracle } = this.watch;
    for (const { config, topic, remoting } of this.#groups.values()) {
      // A message may be dead-lettered again after an offset reset, or as a remoting duplicate.
      if (remoting !== undefined || this.watch.resetGroups.has(config.name)) continue;
      const letters = oracle.topics.get(`%DLQ%${config.name}`)?.queues[0] ?? [];
      const counts = new Map<string, number>();
      for (const { messageId } of letters) counts.set(messageId, (counts.get(messageId) ?? 0) + 1);
      for (const [id, count] of counts) {
        const copies = oracle.places(id).filter((place) => place.topic === topic).length;
        if (count > copies)
          this.#world.violate(
            'dead-letter-once',
            `${id} (acked: ${String(sends.known(id)?.acked)}) is stored ${count} times in the dead-letter queue of ${config.name}, but ${copies} times in ${topic}`,
          );
      }
    }
  }
}
