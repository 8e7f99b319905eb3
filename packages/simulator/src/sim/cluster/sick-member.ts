/*
 * Gives one member of a group with a witness a lasting fault, and checks which replica goes on, and
 * with how many copies (W2 to W4, W7). Times are in units of the minimum election timeout.
 */
import { type Prng } from '@raftmq/base';
import { type NodeId } from '@raftmq/raft';
import { type SimNetwork } from '../network.js';
import { type SimNode } from './node.js';
import { type OperatedPair } from './pair-operator.js';
import { type Scenario, SICKNESSES, WITNESS_IDS } from './scenario.js';

/** A coroutine that advances at each poll, and yields what it is waiting for. */
export type Work = Generator<string, void>;

/** In bytes per unit. The producers offer about 110,000. */
const SLOW_LINK_BYTES = 30_000;
const FULL_SPEED_BYTES = 45_000;
const SATURATED_LINK_BYTES = 70_000;
const FAULT_UNITS = 25;
/** The timeout of clients. */
const SEND_UNITS = 3;

/** Adapts a scenario without other faults. `turn` selects the sickness. */
export function withSickMember(scenario: Scenario, turn: number): Scenario {
  const unitMs = scenario.core.minElectionTimeoutMs!;
  const sickness = SICKNESSES[turn % SICKNESSES.length]!;
  const losesPower = sickness === 'sole-power-loss';
  const maxUncommittedBytes = 262_144;
  return {
    ...scenario,
    sickness,
    core: {
      ...scenario.core,
      maxInflightAppends: 256,
      minInflightBytes: 4_096,
      maxInflightBytes: 131_072,
      maxUncommittedBytes,
      minFollowerBytesPerMs: FULL_SPEED_BYTES / unitMs,
    },
    driver: {
      ...scenario.driver,
      maxBatchBytes: 4_096,
      maxBatchRecords: 64,
      maxQueuedProposals: 1_000,
      maxQueuedProposalBytes: maxUncommittedBytes,
      maxUncommittedBytes,
    },
    flushDiskType: losesPower ? 'ASYNC_FLUSH' : 'SYNC_FLUSH',
    logUnverified: 'minority',
    flushIntervalMs: 10 * unitMs,
    flushBytes: 1_048_576,
    segmentSizeBytes: 1_048_576,
    compactEveryMs: Infinity,
    checkpointProbability: 0,
    clients: 2,
    thinkMs: unitMs * (losesPower ? 0.3 : 0.05),
    burstMax: 3,
    recordBytesMax: 2_000,
    readProbability: 0,
    safetyMs: unitMs * 200,
  };
}

/** Runs the sickness of a scenario, on a group that is in sync. */
export class SickMember {
  readonly #group: OperatedPair;
  readonly #network: SimNetwork;
  readonly #random: Prng;
  readonly #isInSync: () => boolean;
  readonly #unitMs: number;
  readonly #leader: SimNode;
  readonly #follower: SimNode;
  readonly #exclusionsBefore: number;

  constructor(group: OperatedPair, network: SimNetwork, random: Prng, isInSync: () => boolean) {
    this.#group = group;
    this.#network = network;
    this.#random = random;
    this.#isInSync = isInSync;
    this.#unitMs = group.scenario.core.minElectionTimeoutMs!;
    this.#leader = group.nodes.find(({ role }) => role.writable)!;
    this.#follower = group.nodes.find((node) => node !== this.#leader)!;
    this.#exclusionsBefore = this.#leader.driver!.probe.followerExclusions;
  }

  *run(): Work {
    const { world, scenario } = this.#group;
    const { sickness, disk } = scenario;
    const endMs = world.nowMs + FAULT_UNITS * this.#unitMs;
    world.note(null, `sickness: ${sickness}`);
    if (sickness === 'saturated') return yield* this.#saturate();
    if (sickness === 'sole-power-loss') return yield* this.#losePower();
    if (sickness === 'lossy-leader') return yield* this.#losePackets(endMs);
    if (sickness === 'slow-link') this.#limitLink(SLOW_LINK_BYTES);
    else if (sickness === 'lossy-follower')
      this.#stall(this.#leader.id, this.#follower.id, 1.2, endMs);
    else this.#follower.disk.slowUntil(endMs, (8 * this.#unitMs) / disk.syncMaxMs);
    yield* this.#expectSends(sickness === 'slow-disk' ? 'disk' : 'network', endMs);
    if (sickness === 'slow-link') this.#limitLink(Infinity);
    yield* this.#expect('follower-returns', 40, this.#isInSync);
  }

  *#expectSends(cause: string, endMs: number): Work {
    const { world, committed } = this.#group;
    const driver = this.#leader.driver!;
    const causes: string[] = [];
    while (world.nowMs < endMs) {
      const { lastIndex, slowFollower } = driver.status();
      if (slowFollower !== null) causes.push(slowFollower.cause);
      world.schedule(SEND_UNITS * this.#unitMs, null, 'send', () => {
        if (committed.lastIndex < lastIndex || driver.probe.rejectedOverloaded > 0)
          this.#violate('sends-go-on', `sends fail at entry ${lastIndex}`);
      });
      yield 'the end of the sickness';
    }
    this.#expectExclusions('no-flapping', 1);
    const named = causes.filter((one) => one === cause).length;
    if (named <= causes.length / 2)
      this.#violate('cause-is-named', `${named} of ${causes.length} reports name the ${cause}`);
  }

  /** The producers are faster than a healthy follower, which also has to catch up once. */
  *#saturate(): Work {
    this.#limitLink(SATURATED_LINK_BYTES);
    yield* this.#wait(FAULT_UNITS);
    this.#expectExclusions('load-costs-no-copy', 0);
    if (this.#leader.driver!.probe.rejectedOverloaded === 0)
      this.#violate('load-costs-no-copy', 'the producers do not saturate the group');
    this.#follower.kill();
    this.#follower.boot();
    yield* this.#wait(2);
    yield* this.#expect('follower-returns', 100, this.#isInSync);
    yield* this.#wait(10);
    this.#expectExclusions('load-costs-no-copy', 1);
  }

  *#losePackets(endMs: number): Work {
    const { id } = this.#leader;
    this.#stall(id, WITNESS_IDS[0]!, 0.25, endMs);
    yield* this.#wait(2);
    this.#stall(id, this.#follower.id, 1.2, endMs);
    yield* this.#expect('healthy-replica-leads', 8, () => this.#follower.role.writable);
    this.#expectExclusions('healthy-replica-leads', 0);
    yield* this.#wait(FAULT_UNITS);
    if (!this.#follower.role.writable) this.#violate('healthy-replica-leads', 'it did not stay');
  }

  /** The second power loss takes entries that only the follower still has, so the leader must wait. */
  *#losePower(): Work {
    const leader = this.#leader;
    this.#follower.kill();
    yield* this.#wait(2);
    // A torn write makes a log unverified with SYNC_FLUSH too.
    while (leader.driver!.hasProposals) yield 'a pause between writes';
    leader.powerLoss();
    leader.boot();
    yield* this.#expect('sole-copy-resumes', 6, () => leader.role.writable);
    this.#follower.boot();
    yield* this.#expect('follower-returns', 40, this.#isInSync);
    yield* this.#wait(3);
    this.#follower.kill();
    leader.powerLoss();
    leader.boot();
    yield* this.#wait(6);
    this.#follower.boot();
  }

  #limitLink(bytesPerUnit: number): void {
    this.#network.setBytesPerMs(this.#leader.id, this.#follower.id, bytesPerUnit / this.#unitMs);
  }

  /** Stalls a link again and again, as TCP does while it retransmits. */
  #stall(from: NodeId, to: NodeId, units: number, endMs: number): void {
    const { world } = this.#group;
    if (world.nowMs >= endMs) return;
    const stallMs = units * this.#unitMs;
    const nextMs = stallMs * (1.5 + this.#random.next());
    this.#network.setMode(from, to, 'hold');
    world.schedule(stallMs, null, 'repair', () => this.#network.setMode(from, to, 'open'));
    world.schedule(nextMs, null, 'stall', () => this.#stall(from, to, units, endMs));
  }

  #expectExclusions(name: string, countMax: number): void {
    const count = this.#leader.driver!.probe.followerExclusions - this.#exclusionsBefore;
    if (count > countMax) this.#violate(name, `the follower was excluded ${count} times`);
  }

  *#expect(name: string, units: number, holds: () => boolean): Work {
    yield* this.#wait(units, holds);
    if (!holds()) this.#violate(name, `not within ${units} election timeouts`);
  }

  *#wait(units: number, isDone = (): boolean => false): Work {
    const { world } = this.#group;
    const endMs = world.nowMs + units * this.#unitMs;
    while (world.nowMs < endMs && !isDone()) yield 'the course of the sickness';
  }

  #violate(name: string, what: string): void {
    const { world, scenario } = this.#group;
    world.violate(name, `with the sickness ${scenario.sickness}, ${what}`);
  }
}
