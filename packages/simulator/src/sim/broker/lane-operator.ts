import { type Prng } from '@raftmq/base';
import {
  ALL_MESSAGES,
  deadLetterTopic,
  storedMessageId,
  storedQueueOffset,
  tagFilter,
} from '@raftmq/protocol';
import { whereTag, type LaneRule } from '../../model/lane-ledger.js';
import {
  sqlFilter,
  type BrokerScenario,
  type Deployment,
  type SimGroup,
} from './broker-scenario.js';
import { SimClient, type ClientTools } from './clients.js';

const GROUP = 'stable';
const LANE = 'canary';

/** Adds a consumer group and its lane to a scenario with remoting clients. */
export function withLane(scenario: BrokerScenario, random: Prng): BrokerScenario {
  const topic = random.pick(['normal', 'normal', 'normal', 'delay', 'tx']);
  const tags = random.withProbability(0.5) ? ['a', 'b'] : null;
  const filter = random.pick([tagFilter, sqlFilter])(tags);
  // A long wait leaves retries for a close to release.
  const waitsMs = [scenario.unitMs * random.pick([1, 4, 10])];
  const group = (name: string): SimGroup => {
    const [consumers, members] = random.pick([
      [1, 0],
      [2, 0],
      [0, 1],
      [0, 2],
      [1, 1],
    ] as const);
    return {
      config: { ...scenario.groups[0]!.config, name, retryPolicy: { kind: 'list', waitsMs } },
      topic,
      tags,
      filter,
      consumers,
      deployment: { isStopped: false, subscription: null, running: new Set() },
      remoting: { members, orderly: false, retriesMax: random.integer(0, 2) },
    };
  };
  return {
    ...scenario,
    setup: { ...scenario.setup, disk: { isFull: false } },
    groups: [group(GROUP), ...scenario.groups],
    lane: group(LANE),
  };
}

/** Like {@link withLane}, with less load, so that a run with two broker groups stays short. */
export function withSharedLane(scenario: BrokerScenario, random: Prng): BrokerScenario {
  const remoting = { ...scenario.remoting!, producers: 0 };
  return withLane({ ...scenario, producers: 1, remoting }, random);
}

/** Reduces a scenario with a lane to three groups and milder faults, so that a run has more releases. */
export function withOnlyReleases(scenario: BrokerScenario): BrokerScenario {
  const { cluster, unitMs, lane } = scenario;
  // A canary may add the other topic, which needs a reader so that a decommission can end.
  const names = [GROUP, 'ordered', lane!.topic === 'normal' ? 'delayed' : 'everyone'];
  const groups = scenario.groups.filter(({ config }) => names.includes(config.name));
  return {
    ...scenario,
    cluster: {
      ...cluster,
      nodeCount: Math.min(cluster.nodeCount, 3),
      safetyMs: unitMs * 40,
      // With the most frequent faults, a run can end before its lane is open.
      faultEveryMs: Math.max(cluster.faultEveryMs, unitMs * 5),
      faultLengthMaxMs: Math.min(cluster.faultLengthMaxMs, unitMs * 3),
      newLeaderFaultProbability: Math.min(cluster.newLeaderFaultProbability, 0.3),
      thinkMs: Math.max(cluster.thinkMs, unitMs * 0.5),
    },
    groups,
    topics: scenario.topics.filter(({ name }) => groups.some(({ topic }) => topic === name)),
    producers: 1,
    messagesPerSendMax: 2,
    responseLoss: Math.min(scenario.responseLoss, 0.05),
    clientTimeoutMs: Math.min(scenario.clientTimeoutMs, unitMs * 3),
    recreateTopicEveryMs: scenario.recreateTopicEveryMs * 3,
    digestEvery: 200,
  };
}

/**
 * Runs releases: opens and changes the lane of a scenario, deploys canaries that subscribe differently,
 * narrows and widens the filter of the group, and promotes the canaries or rolls them back.
 * It closes the lane when the faults end. It also fills the
 * disk, pauses the group, kills canaries, attempts what an open lane must refuse, releases the group's retries, and
 * skips the first message of an ordered queue.
 */
export class LaneOperator extends SimClient {
  readonly #canaries: readonly SimClient[];
  #makesChanges = true;
  #rule: LaneRule = { where: '', percent: 100 };

  constructor(tools: ClientTools, canaries: readonly SimClient[]) {
    super('lane operator', tools);
    this.#canaries = canaries;
  }

  finish(): void {
    this.#makesChanges = false;
  }

  protected override async run(): Promise<void> {
    const { scenario, watch } = this.tools;
    const { unitMs } = scenario;
    const meanMs = unitMs * this.random.pick([0.3, 1, 2]);
    const closeProbability = this.random.pick([0.1, 0.3, 0.5]);
    const skipProbability = this.random.pick([0, 0, 0.3]);
    const crashProbability = this.random.pick([0, 0, 0.1]);
    const redeployments = this.tools.random.fork('redeployments');
    const redeployProbability = redeployments.pick([0, 0.2, 0.5]);
    const steps = [
      this.#open,
      this.#open,
      this.#deploy,
      this.#release,
      this.#misuse,
      this.#pauseGroup,
    ];
    while (this.#makesChanges && !watch.oracle.groups.has(GROUP)) await this.sleep(unitMs / 4);
    while (this.#makesChanges) {
      if (redeployments.withProbability(redeployProbability)) this.#redeployGroup(redeployments);
      await this.pause(meanMs);
      if (this.random.withProbability(crashProbability)) this.random.pick(this.#canaries).stop();
      if (this.random.withProbability(skipProbability)) await this.#skip();
      if (watch.oracle.lanes.stateOf(LANE) !== 'open') await this.#open();
      else if (this.random.withProbability(closeProbability)) await this.#endRelease();
      else await this.random.pick(steps).call(this);
    }
    this.#canary.subscription = this.#stable.subscription = null;
    // Repeated, because a request to open the lane may still be in flight.
    do {
      await this.#define(false);
      await this.sleep(unitMs);
    } while (!this.stopping);
  }

  get #stable(): Deployment {
    return this.tools.scenario.groups.find(({ config }) => config.name === GROUP)!.deployment!;
  }

  get #canary(): Deployment {
    return this.tools.scenario.lane!.deployment!;
  }

  /** The canary keeps, narrows or widens its filter, or drops its topic and adds another. */
  async #deploy(): Promise<void> {
    const { topic, tags, filter } = this.tools.scenario.lane!;
    this.#canary.subscription = this.random.pick([
      null,
      { topic, tags: ['a'], filter: this.random.pick([tagFilter, sqlFilter])(['a']) },
      { topic, tags: null, filter: ALL_MESSAGES },
      { topic: topic === 'normal' ? 'delay' : 'normal', tags, filter },
    ]);
  }

  /** The group narrows its filter, or widens it again. The canary may get the same version. */
  #redeployGroup(random: Prng): void {
    const { topic } = this.tools.scenario.lane!;
    const filter = random.pick([tagFilter, sqlFilter])(['a']);
    const next = this.#stable.subscription === null ? { topic, tags: ['a'], filter } : null;
    this.#stable.subscription = next && { ...next, isNarrowed: true };
    if (random.withProbability(0.5)) this.#canary.subscription = next;
  }

  /** A promotion or a rollback, which leaves the lane closing, closed or deleted. */
  async #endRelease(): Promise<void> {
    const { scenario, watch } = this.tools;
    const { unitMs, setup } = scenario;
    const isClosed = (): boolean => watch.oracle.lanes.stateOf(LANE) === 'closed';
    if (this.random.withProbability(0.5)) {
      this.#rule = { where: '', percent: 100 };
      await this.#define(true);
      this.#stable.isStopped = this.random.withProbability(0.7);
      await this.pause(unitMs * 2);
    }
    this.#canary.isStopped = this.random.withProbability(0.4);
    await this.#define(false);
    // The disk may fill up halfway. The next step of the operator then undoes the close.
    const fillsUp = this.random.withProbability(0.4);
    const returned = (): number => watch.oracle.lanes.counts.returnedMessages;
    if (fillsUp && this.random.withProbability(0.7)) {
      const before = returned();
      await this.#waitFor(() => returned() > before, 1 / 50);
    }
    setup.disk!.isFull = fillsUp;
    await this.#waitFor(isClosed, fillsUp ? 1 / 10 : 1 / 2);
    if (this.#canary.isStopped && isClosed()) await this.#delete();
    else if (this.#makesChanges) await this.#open();
    await this.pause(unitMs);
    setup.disk!.isFull = false;
    this.#stable.isStopped = false;
    if (watch.oracle.lanes.stateOf(LANE) === null) await this.#reopenDeleted();
    else this.#canary.isStopped = false;
  }

  /** Gives up after 20 pauses of this many units. */
  async #waitFor(holds: () => boolean, units: number): Promise<void> {
    for (let left = 20; left > 0 && this.#makesChanges && !holds(); left--)
      await this.sleep(this.tools.scenario.unitMs * units);
  }

  /** As the admin API demands, no member runs. */
  async #delete(): Promise<void> {
    const { running } = this.#canary;
    await this.#waitFor(() => running.size === 0, 1 / 2);
    if (running.size > 0) return;
    await this.call({ label: 'delete lane', run: ({ metadata }) => metadata.deleteGroup(LANE) });
  }

  /** A canary that starts before its lane is open would be an ordinary consumer group. */
  async #reopenDeleted(): Promise<void> {
    const { watch, scenario } = this.tools;
    while (this.#makesChanges && watch.oracle.lanes.stateOf(LANE) !== 'open') {
      await this.pause(scenario.unitMs);
      await this.#open();
    }
    this.#canary.isStopped = !this.#makesChanges;
  }

  async #pauseGroup(): Promise<void> {
    const { scenario, watch } = this.tools;
    const { config } = scenario.groups.find((one) => one.config.name === GROUP)!;
    const put = (consumeEnabled: boolean): Promise<unknown> =>
      this.call({
        label: `${consumeEnabled ? 'resume' : 'pause'} group`,
        run: ({ metadata }) => metadata.putGroup({ ...config, consumeEnabled }),
      });
    await put(false);
    await this.pause(scenario.unitMs);
    do await put(true);
    while (watch.oracle.groups.get(GROUP)?.paused === true && !this.stopping);
  }

  #open(): Promise<unknown> {
    this.#rule = this.random.withProbability(0.4)
      ? { where: whereTag(this.random.pick(this.tools.scenario.tagNames)), percent: 0 }
      : { where: '', percent: this.random.pick([20, 50, 80, 100]) };
    return this.#define(true);
  }

  #define(opens: boolean): Promise<unknown> {
    const rule = this.#rule;
    return this.call({
      label: `${opens ? 'open' : 'close'} lane`,
      run: ({ lanes }) =>
        lanes.define(LANE, { group: GROUP, rule, isOpen: opens && this.#makesChanges }),
    });
  }

  #release(): Promise<unknown> {
    return this.call({
      label: 'release retries',
      run: async ({ earlyRetries }) => {
        let cursor = '';
        do ({ cursor } = await earlyRetries.release(GROUP, cursor, 2));
        while (cursor !== '');
      },
    });
  }

  async #skip(): Promise<void> {
    const { watch, world } = this.tools;
    const queue = { group: 'ordered', topic: 'fifo', queueId: 0 };
    watch.resetGroups.add(queue.group);
    watch.resetsInFlight++;
    await this.call({
      label: 'skip a message',
      run: async ({ skips }) => {
        const head = await skips.head(queue);
        if (head === null) return;
        const id = storedMessageId(head)!;
        const { lastIndex } = watch.oracle;
        const moved = await skips.skip(queue, storedQueueOffset(head), id);
        const isLetter = watch.oracle
          .places(id)
          .some(({ topic, index }) => topic === deadLetterTopic(queue.group) && index > lastIndex);
        if (moved.length > 0 && !isLetter)
          world.report('no-skip', `${id} was skipped, but is no dead letter of ${queue.group}`);
      },
    });
    watch.resetsInFlight--;
  }

  /** Either request would lose the messages of the lane. */
  #misuse(): Promise<unknown> {
    const { topic } = this.tools.scenario.lane!;
    const deletes = this.random.withProbability(0.5);
    return this.call({
      label: `${deletes ? 'delete' : 'reset'} lane`,
      run: async ({ lanes, metadata, consumers }): Promise<unknown> => {
        if (lanes.statusOf(LANE)?.state !== 'open') return;
        if (deletes) return metadata.deleteGroup(LANE);
        return consumers.resetOffset(LANE, topic, null, { kind: 'end' }, false);
      },
    });
  }
}
