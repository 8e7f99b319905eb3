import { type Prng } from '@raftmq/base';
import { ReplicaMachine, type DirectoryCopy, type Machine } from './machine.js';
import { type Site } from './site.js';

/**
 * What a disaster does to one machine. `moved` is a copy of the directory at a new address.
 * `detached` is a lost disk that later replaces the new one again.
 */
type Fate =
  | 'spared'
  | 'power loss'
  | 'moved'
  | 'old copy'
  | 'state lost'
  | 'disk lost'
  | 'detached'
  | 'gone'
  | 'cut off';

/** The possible fates of one replica that keeps some data, and of each other member. */
const DISASTERS: Readonly<Record<string, readonly [kept: Fate[], others: Fate[]]>> = {
  'lost machines': [['spared'], ['gone', 'gone', 'cut off', 'spared']],
  'lost site': [['spared'], ['cut off']],
  'lost disks': [['spared'], ['disk lost', 'disk lost', 'gone', 'spared']],
  'power loss': [['power loss'], ['power loss', 'power loss', 'gone', 'disk lost']],
  'restored volumes': [['old copy'], ['old copy', 'old copy', 'gone']],
  'detached volumes': [['spared', 'old copy'], ['detached']],
  'lost states': [
    ['spared', 'moved'],
    ['state lost', 'state lost', 'disk lost', 'gone'],
  ],
  'new addresses': [['moved'], ['moved', 'moved', 'moved', 'gone']],
  mixed: [
    ['spared', 'power loss', 'moved', 'old copy'],
    ['spared', 'power loss', 'moved', 'old copy', 'disk lost', 'gone', 'gone', 'cut off'],
  ],
};

/**
 * The faults that a broker group cannot survive by itself. Each leaves one replica with some data,
 * because a group without any needs a backup instead of a recovery.
 */
export class Disasters {
  readonly #site: Site;
  readonly #random: Prng;
  readonly #unitMs: number;
  readonly #copies = new Map<Machine, DirectoryCopy[]>();

  constructor(site: Site, random: Prng) {
    this.#site = site;
    this.#random = random;
    this.#unitMs = site.scenario.core.minElectionTimeoutMs!;
  }

  /**
   * Copies the directories of some machines, for later disasters. Call only while the group is
   * complete: the handshake that stops the copy of a formerly single replica is not simulated.
   */
  takeCopies(probability: number): void {
    for (const machine of this.#site.machines) {
      if (!machine.isReachable || !this.#random.withProbability(probability)) continue;
      if (machine instanceof ReplicaMachine && !this.#hasData(machine)) continue;
      this.#copies.set(machine, [...(this.#copies.get(machine) ?? []), machine.copy()].slice(-3));
    }
  }

  /** Makes some followers lag, so that the logs differ. Returns what ends that. */
  delayFollowers(): () => void {
    const { leader, nodes, network } = this.#site;
    if (leader === undefined) return () => undefined;
    const delayed = nodes.filter((node) => node !== leader && this.#random.withProbability(0.4));
    const setModes = (mode: 'drop' | 'open'): void =>
      delayed.forEach(({ id }) => network.setMode(leader.id, id, mode));
    setModes('drop');
    return () => setModes('open');
  }

  /**
   * Does nothing unless some replica can be left with data.
   * @param isComplete whether a copy may be taken now; see {@link takeCopies}
   */
  strike(isComplete: boolean): void {
    const { world, machines, invariants } = this.#site;
    const candidates = machines
      .filter((machine) => machine instanceof ReplicaMachine)
      .filter((machine) => this.#hasData(machine));
    if (candidates.length === 0 || invariants.isRecoveryUnseen) return;
    const name = this.#random.pick(Object.keys(DISASTERS));
    const [kept, others] = DISASTERS[name]!;
    const keeper = this.#random.pick(candidates);
    world.note(keeper.id, `keeps data in the disaster: ${name}`);
    for (const machine of machines.filter(({ presence }) => presence === 'up')) {
      const fate = this.#random.pick(machine === keeper ? kept : others);
      if (fate === 'state lost' && !canGetState(machine, keeper)) continue;
      if (fate === 'detached' && isComplete) this.#attachLater(machine, machine.copy());
      this.#inflict(machine, fate);
    }
  }

  /** Puts the copy in place soon after the group has a leader again. */
  #attachLater(machine: Machine, copy: DirectoryCopy): void {
    const { world, nemesis, invariants } = this.#site;
    world.schedule(this.#random.next() * 3 * this.#unitMs, null, 'volume', () => {
      const { leader } = this.#site;
      if (!nemesis.running || machine.presence === 'retired') return;
      const isLed =
        leader !== undefined && leader.id !== machine.id && !invariants.isRecoveryUnseen;
      if (!isLed || !machine.isReachable) return this.#attachLater(machine, copy);
      world.note(machine.id, 'gets its old volume back');
      machine.become('down');
      machine.restore(copy);
      machine.return();
    });
  }

  #hasData(machine: ReplicaMachine): boolean {
    if (!machine.isKnownToRun) return false;
    const { id, canServe, serving, durableIndex, membership } = machine.process;
    const isMember = this.#site.memberIds.includes(id);
    return isMember && serving && canServe && durableIndex >= (membership?.index ?? 1);
  }

  #inflict(machine: Machine, fate: Fate): void {
    const { world } = this.#site;
    const random = this.#random;
    if (fate === 'spared') return;
    world.note(machine.id, `fate: ${fate}`);
    if (fate === 'power loss' || (fate === 'gone' && random.withProbability(0.5)))
      machine.process.powerLoss();
    const presence = fate === 'gone' || fate === 'cut off' ? fate : 'down';
    machine.become(presence);
    if (fate === 'disk lost' || fate === 'detached') machine.restore(null);
    if (fate === 'state lost') machine.loseState();
    if (fate === 'moved') machine.move(`moved at ${world.nowMs}`);
    if (fate === 'old copy')
      machine.restore(random.pick(this.#copies.get(machine) ?? [machine.copy()]));
    // The others wait until the operator starts them, or until the group has a leader.
    if (!random.withProbability(presence === 'down' ? 0.6 : 0.2)) return;
    const delayMs = random.next() * this.#unitMs * (presence === 'down' ? 3 : 20);
    world.schedule(delayMs, null, 'returns', () => machine.return());
  }
}

/** The simulated application has no local snapshot, so the state of the keeper must reach this log. */
function canGetState(machine: Machine, keeper: ReplicaMachine): boolean {
  if (!(machine instanceof ReplicaMachine)) return true;
  const firstIndex = machine.process.log?.firstIndex ?? Infinity;
  return keeper.process.chain.lastIndex + 1 >= firstIndex;
}
