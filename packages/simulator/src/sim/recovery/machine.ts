import { type NodeId } from '@raftmq/raft';
import { type SimNode } from '../cluster/node.js';
import { type SimWitness } from '../cluster/sim-witness.js';
import { type DiskCopy } from '../disk.js';
import { type SimNetwork } from '../network.js';
import { type HashHost, type HashStateMachine } from '../values/hash-state-machine.js';
import { type World } from '../world.js';

/**
 * Where a machine is, as far as the operator is concerned:
 *
 * - `up`: it runs, or restarts by itself.
 * - `down`: it runs when the operator starts it.
 * - `gone`: the operator cannot start it. It may return later.
 * - `cut off`: it runs and has clients, but reaches only other machines that are cut off.
 * - `retired`: it has learned that it is no longer a member.
 */
export type Presence = 'up' | 'down' | 'gone' | 'cut off' | 'retired';

const mayRun = (presence: Presence): boolean => presence === 'up' || presence === 'cut off';

/** A data directory, as a backup tool or a volume snapshot copies it. */
export interface DirectoryCopy {
  readonly files: DiskCopy;
  readonly checkpoint?: HashHost['checkpoint'];
}

/** The machine of a replica or of a witness. */
export abstract class Machine {
  abstract readonly process: SimNode | SimWitness;
  readonly #world: World;
  readonly #network: SimNetwork;
  #presence: Presence = 'up';

  constructor(world: World, network: SimNetwork) {
    this.#world = world;
    this.#network = network;
  }

  get id(): NodeId {
    return this.process.id;
  }

  get presence(): Presence {
    return this.#presence;
  }

  /** Whether it runs, and the operator and the NameServer reach it. */
  get isReachable(): boolean {
    return this.#presence === 'up' && this.process.driver !== null;
  }

  /** Whether a recovery must notice that it runs. A replica is registered once it knows its group. */
  get isKnownToRun(): boolean {
    return this.isReachable;
  }

  /** Starts or kills the process as needed. */
  become(presence: Presence): void {
    if (presence !== this.#presence) this.#world.note(this.id, `is ${presence}`);
    this.#presence = presence;
    this.#network.setCutOff(this.id, presence === 'cut off');
    if (mayRun(presence)) this.process.boot();
    else this.process.kill();
  }

  /** Ends an absence. */
  return(): void {
    if (this.#presence !== 'retired') this.become('up');
  }

  /** Copies the data directory of a machine that is down to a new machine. */
  move(_address: string): void {
    this.restore(this.copy());
  }

  /** Removes the saved state of a replica that is down. */
  loseState(): void {}

  abstract copy(): DirectoryCopy;

  /** Replaces the data directory of a machine that is down; null leaves it empty. */
  abstract restore(copy: DirectoryCopy | null): void;
}

export class ReplicaMachine extends Machine {
  readonly process: SimNode<HashStateMachine>;
  readonly #host: HashHost;

  constructor(world: World, network: SimNetwork, node: SimNode<HashStateMachine>, host: HashHost) {
    super(world, network);
    this.process = node;
    this.#host = host;
  }

  override get isKnownToRun(): boolean {
    const { id, driver } = this.process;
    return this.isReachable && driver!.status().members.some((member) => member.id === id);
  }

  override become(presence: Presence): void {
    this.process.nodeConfig.isEmpty = !mayRun(presence);
    super.become(presence);
  }

  override loseState(): void {
    this.process.wipeState();
  }

  override move(address: string): void {
    this.process.nodeConfig.address = address;
    super.move(address);
  }

  copy(): DirectoryCopy {
    return { files: this.process.disk.copy(), checkpoint: this.#host.checkpoint };
  }

  restore(copy: DirectoryCopy | null): void {
    const { disk, nodeConfig, id } = this.process;
    const { join } = nodeConfig;
    this.process.replaceDisk();
    nodeConfig.join = join;
    if (copy === null) return;
    disk.restore(copy.files);
    disk.directory.makeDirectory(`/n${id}/state`);
    this.#host.checkpoint = copy.checkpoint!;
  }
}

export class WitnessMachine extends Machine {
  readonly process: SimWitness;

  constructor(world: World, network: SimNetwork, witness: SimWitness) {
    super(world, network);
    this.process = witness;
  }

  copy(): DirectoryCopy {
    return { files: this.process.disk.copy() };
  }

  restore(copy: DirectoryCopy | null): void {
    this.process.replaceDisk();
    if (copy !== null) this.process.disk.restore(copy.files);
  }
}
