import { type Prng } from '@raftmq/base';
import { type CommittedHistory } from '../cluster/invariants.js';
import { type Mutation } from '../cluster/mutations.js';
import { type Nemesis } from '../cluster/nemesis.js';
import { type Scenario } from '../cluster/scenario.js';
import { VALUE_RECORD_SIZE_BYTES_MIN, writeValueRecord } from '../values/hash-state-machine.js';
import { type World } from '../world.js';
import { Site, type HashNode } from './site.js';

/** What the workloads `recovery` and `failover` share: a site, its clients, and the passing of time. */
export abstract class ServedSite {
  readonly scenario: Scenario;
  readonly nemesis: Nemesis;
  readonly committed: CommittedHistory;
  protected readonly world: World;
  protected readonly random: Prng;
  protected readonly site: Site;
  /** The election timeout. */
  protected readonly unitMs: number;
  protected sends = true;
  protected acked = 0;
  #nextValue = 1;

  constructor(world: World, scenario: Scenario, random: Prng, mutation: Mutation | null) {
    this.scenario = scenario;
    this.world = world;
    this.random = random.fork('group');
    this.site = new Site(world, scenario, random, mutation);
    this.unitMs = scenario.core.minElectionTimeoutMs!;
    this.nemesis = this.site.nemesis;
    this.committed = this.site.committed;
  }

  get losses(): number {
    return this.site.invariants.counts.losses;
  }

  get installs(): number {
    return this.site.nodes.reduce((total, node) => total + node.installs, 0);
  }

  /** One line per machine. */
  table(): string[] {
    return this.site.machines.map(({ id, presence, process: { driver } }) => {
      const status = driver?.status();
      if (status === undefined) return `n${id} ${presence}, not running`;
      if (!('role' in status)) return `n${id} ${presence}, witness ${JSON.stringify(status)}`;
      const { role, term, firstIndex, lastIndex, stateIndex, recovery, members, witness } = status;
      const ids = members.concat(witness ?? []).map((one) => `${one.id}${one.voter ? '' : '?'}`);
      return `n${id} ${presence}, ${role} term=${term} log=${firstIndex}..${lastIndex} state=${stateIndex ?? '-'} recovery=${recovery} members=${ids.join()}`;
    });
  }

  /** Starts the machines and the clients. */
  protected serve(): void {
    this.site.start();
    this.repeat(this.scenario.thinkMs, () => this.#send());
    this.repeat(this.unitMs, () => this.site.heartbeat());
  }

  /**
   * Runs for so many election timeouts, or until `done`, which is checked a few times in each.
   * @returns whether it is done
   */
  protected async run(timeouts: number, done = (): boolean => false): Promise<boolean> {
    const world = this.world;
    const endMs = world.nowMs + timeouts * this.unitMs;
    while (!done()) {
      if (world.nowMs >= endMs) return false;
      const nextMs = Math.min(endMs, world.nowMs + this.unitMs / 4);
      await world.run(() => world.nowMs >= nextMs);
    }
    return true;
  }

  protected repeat(meanMs: number, run: () => void): void {
    this.world.schedule(2 * meanMs * this.random.next(), null, 'timer', () => {
      run();
      this.repeat(meanMs, run);
    });
  }

  /** Clients send to every replica that takes itself for the leader, also to an excluded one. */
  #send(): void {
    for (const node of this.sends ? this.site.nodes : [])
      if (node.role.writable && !node.disk.isNearlyFull)
        this.world.schedule(0, node.simProcess, 'send', () => this.#propose(node));
  }

  #propose(node: HashNode): void {
    const { invariants } = this.site;
    const { recordBytesMax } = this.scenario;
    const sizeBytes = this.random.integer(VALUE_RECORD_SIZE_BYTES_MIN, recordBytesMax);
    const value = this.#nextValue++;
    let index = 0;
    node.driver!.propose({
      sizeBytes,
      recordCount: 1,
      write(frame, at, context) {
        index = context.index;
        return writeValueRecord(frame, at, sizeBytes, value);
      },
      committed: () => {
        this.acked++;
        invariants.acknowledged(node, invariants.histories.at(node, index));
      },
      rejected: () => undefined,
    });
  }
}
