/* The `clocks` workload: all wall clocks step by hours, and an operator corrects the broker group. */
import { type Prng } from '@raftmq/base';
import { type MessagingService } from '@raftmq/broker/internal';
import { WALL_START_MS } from '../clock.js';
import { type BrokerApplication } from './broker-application.js';
import { savedOften, type BrokerScenario } from './broker-scenario.js';
import { SimClient, type ClientTools } from './clients.js';

const HOUR_MS = 3_600_000;
/** Above the drift and the skew of a run, and far below a step. */
const TOLERANCE_MS = HOUR_MS / 6;
const TOPIC = 'normal';
/** No process starts in these, so the operator knows with which clock each has started. */
const FAULTS = ['one-way-cut', 'hold-link', 'reset', 'pause', 'transfer'] as const;

export function withClockSteps(scenario: BrokerScenario, random: Prng): BrokerScenario {
  // Each of these can replace the leader, and a correction must not.
  const faults = scenario.cluster.leaderStays
    ? []
    : FAULTS.filter(() => random.withProbability(0.4));
  const { setup, unitMs } = scenario;
  return {
    ...scenario,
    cluster: { ...scenario.cluster, faults },
    setup: random.withProbability(0.5)
      ? setup
      : { ...setup, state: { ...setup.state, ...savedOften(unitMs) } },
    readFaultEveryMs: Infinity,
    recreateTopicEveryMs: Infinity,
    hasClockSteps: true,
  };
}

/** What was true at a correction. */
interface Corrected {
  readonly index: number;
  readonly wallMs: number;
  readonly endOffset: number;
}

/**
 * Steps the clocks, corrects the broker group, and restarts all replicas. The ledgers check delays,
 * leases and retention in group time, so none ends early as long as group time does not jump ahead.
 */
export class ClockOperator extends SimClient {
  /** The sum of the steps. */
  #offsetMs = 0;
  #stepCount = 0;
  /** How far group time may be ahead of simulated time. */
  #leadMaxMs = TOLERANCE_MS;

  constructor(tools: ClientTools) {
    super('clock operator', tools);
  }

  protected override async run(): Promise<void> {
    const { unitMs, cluster } = this.tools.scenario;
    const restarts = (probability: number): boolean =>
      !cluster.leaderStays && this.random.withProbability(probability);
    while (!this.stopping) {
      await this.pause(unitMs);
      const stepMs = this.random.pick([-1, 1]) * this.random.integer(1, 8) * HOUR_MS;
      if (stepMs < 0 && restarts(0.4)) await this.#bootAhead(-stepMs);
      this.#step(stepMs);
      await this.pause(unitMs / 2);
      const corrected = await this.#correct();
      if (corrected === null) return;
      // No checkpoint has the correction yet, and the followers do not know that it is committed.
      if (restarts(0.5)) this.#restartAll();
      await this.#check(corrected);
      if (restarts(0.5)) this.#restartAll();
      await this.#check(corrected);
    }
  }

  get #wallMs(): number {
    return Math.floor(WALL_START_MS + this.tools.world.nowMs + this.#offsetMs);
  }

  #step(byMs: number): void {
    this.tools.world.note(null, `all clocks step by ${byMs}`);
    this.#offsetMs += byMs;
    this.#stepCount++;
    for (const { skew } of this.nodes) skew.wallOffsetMs += byMs;
  }

  /** A wrong clock at a start of all replicas looks like downtime, so group time follows it. */
  async #bootAhead(byMs: number): Promise<void> {
    this.#step(byMs);
    this.#leadMaxMs += byMs;
    this.#restartAll();
    await this.#until(() => this.nodes.some(({ role }) => role.writable));
  }

  #restartAll(): void {
    if (this.stopping) return;
    for (const node of this.nodes) if (node.simProcess !== null) node.kill();
    for (const node of this.nodes) node.boot();
  }

  async #until(isDone: () => boolean): Promise<void> {
    while (!this.stopping && !isDone()) await this.sleep(this.tools.scenario.unitMs / 4);
  }

  #applicationOf(messaging: MessagingService): BrokerApplication {
    return this.nodes.find(({ application }) => application?.messaging === messaging)!.application!;
  }

  #correct(): Promise<Corrected | null> {
    return this.retry({
      label: 'correct the clock',
      run: async (messaging) => {
        const application = this.#applicationOf(messaging);
        await messaging.groupTime.correct(this.#wallMs);
        const endOffset = await messaging.groupOffsets.query(TOPIC, 0, { kind: 'end' });
        return { index: application.appliedIndex, wallMs: this.#wallMs, endOffset };
      },
    });
  }

  async #check(corrected: Corrected): Promise<void> {
    const { world, scenario } = this.tools;
    await this.pause(scenario.unitMs);
    await this.#until(() => this.nodes.some(({ role }) => role.writable));
    const application = this.nodes.find(({ role }) => role.writable)?.application;
    if (this.stopping || !application || application.appliedIndex < corrected.index) return;
    const groupMs = application.clock.wallMs();
    const leadMs = groupMs - WALL_START_MS - world.nowMs;
    if (leadMs > this.#leadMaxMs)
      world.report('group-time-steady', `group time has jumped ${leadMs} ms ahead`);
    const errorMs = application.messaging.clockCorrections.toWallMs(groupMs) - this.#wallMs;
    if (Math.abs(errorMs) > TOLERANCE_MS)
      world.report('corrected-time-shown', `store times are ${errorMs} ms off after a correction`);
    const nowMs = this.#wallMs;
    const stepCount = this.#stepCount;
    await this.call({
      label: 'search by time',
      run: async (messaging) => {
        const { groupOffsets } = messaging;
        if (this.#applicationOf(messaging).appliedIndex < corrected.index) return;
        const at = (timestampMs: number): Promise<number> =>
          groupOffsets.query(TOPIC, 0, { kind: 'timestamp', timestampMs });
        const { offsetMs } = messaging.clockCorrections;
        const end = await groupOffsets.query(TOPIC, 0, { kind: 'end' });
        const from = await at(corrected.wallMs - TOLERANCE_MS);
        const after = await at(nowMs + TOLERANCE_MS);
        const first = await groupOffsets.query(TOPIC, 0, { kind: 'beginning' });
        // A slow request may arrive after further steps, even after two that cancel each other.
        const isCurrent = stepCount === this.#stepCount;
        if (!isCurrent || offsetMs !== messaging.clockCorrections.offsetMs) return;
        if (from > Math.max(first, corrected.endOffset) || after < end)
          world.report(
            'corrected-time-found',
            `a search around now finds offsets ${from} to ${after}, not ${corrected.endOffset} to ${end}`,
          );
      },
    });
  }
}
