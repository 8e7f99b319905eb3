import { type Prng } from '@raftmq/base';
import { deadLetterTopic, storedMessageId, storedQueueOffset, tagFilter } from '@raftmq/protocol';
import { whereTag, type LaneRule } from '../../model/lane-ledger.js';
import { sqlFilter, type BrokerScenario, type SimGroup } from './broker-scenario.js';
import { SimClient, type ClientTools } from './clients.js';

const GROUP = 'stable';
const LANE = 'canary';

/** Adds a consumer group and its lane to a scenario with remoting clients. */
export function withLane(scenario: BrokerScenario, random: Prng): BrokerScenario {
  const topic = random.pick(['normal', 'normal', 'normal', 'delay', 'tx']);
  const tags = random.withProbability(0.3) ? ['a', 'b'] : null;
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
      remoting: { members, orderly: false, retriesMax: random.integer(0, 2) },
    };
  };
  return { ...scenario, groups: [group(GROUP), ...scenario.groups], lane: group(LANE) };
}

/**
 * Opens, changes, closes and reopens the lane of a scenario, and closes it when the faults end. It
 * also kills canaries, attempts what an open lane must refuse, releases the group's retries, and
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
    const closeProbability = this.random.pick([0, 0.1, 0.3]);
    const skipProbability = this.random.pick([0, 0, 0.3]);
    const crashProbability = this.random.pick([0, 0, 0.1]);
    while (this.#makesChanges && !watch.oracle.groups.has(GROUP)) await this.sleep(unitMs / 4);
    while (this.#makesChanges) {
      await this.pause(meanMs);
      if (this.random.withProbability(crashProbability)) this.random.pick(this.#canaries).stop();
      if (this.random.withProbability(skipProbability)) await this.#skip();
      if (watch.oracle.lanes.stateOf(LANE) !== 'open') await this.#open();
      else if (this.random.withProbability(closeProbability)) await this.#define(false);
      else await this.random.pick([this.#open, this.#open, this.#release, this.#misuse]).call(this);
    }
    // Repeated, because a request to open the lane may still be in flight.
    do {
      await this.#define(false);
      await this.sleep(unitMs);
    } while (!this.stopping);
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
