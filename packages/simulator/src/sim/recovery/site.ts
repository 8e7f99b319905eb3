import { type Prng } from '@raftmq/base';
import { isExcludedBy } from '@raftmq/broker/internal';
import { namedMembers, type NodeId, type RoleStatus } from '@raftmq/raft';
import { CommittedHistory, type WatchedNode } from '../cluster/invariants.js';
import { type Mutation } from '../cluster/mutations.js';
import { Nemesis } from '../cluster/nemesis.js';
import { SimNode } from '../cluster/node.js';
import { nodeIds, type Scenario } from '../cluster/scenario.js';
import { SimWitness } from '../cluster/sim-witness.js';
import { SimNetwork } from '../network.js';
import { HashHost, type HashStateMachine } from '../values/hash-state-machine.js';
import { type World } from '../world.js';
import { ReplicaMachine, WitnessMachine, type Machine } from './machine.js';
import { RecoveryInvariants } from './recovery-invariants.js';

export type HashNode = SimNode<HashStateMachine>;

/** Every machine that replaces an excluded one needs a new node ID. */
const MACHINES_MAX = 40;

/** The machines of one broker group, and a model of its NameServer, which never fails. */
export class Site {
  readonly world: World;
  readonly scenario: Scenario;
  readonly network: SimNetwork;
  readonly nemesis: Nemesis;
  readonly invariants: RecoveryInvariants;
  /** Only its length is used: a recovered group has more than one history. */
  readonly committed = new CommittedHistory();
  /** By node ID. */
  readonly machines: Machine[] = [];
  /** The replicas that have not been retired. */
  readonly nodes: HashNode[] = [];
  readonly #replicas = new Map<NodeId, HashNode>();
  readonly #random: Prng;
  readonly #mutation: Mutation | null;
  /** What the NameServer knows: the highest term, and the replicas according to its leader. */
  #registered = { term: 0, memberIds: [] as readonly NodeId[] };
  #reservedTerm = 0;

  constructor(world: World, scenario: Scenario, random: Prng, mutation: Mutation | null) {
    this.world = world;
    this.scenario = scenario;
    this.#random = random;
    this.#mutation = mutation;
    const ids = Array.from({ length: MACHINES_MAX }, (_, id) => id);
    this.network = new SimNetwork(world, random.fork('network'), scenario.network, ids);
    this.nemesis = new Nemesis(world, random.fork('nemesis'), scenario, this.nodes, this.network);
    this.invariants = new RecoveryInvariants(world, this.machines, this.#replicas);
    this.network.onSend = (message) => this.invariants.sent(message);
  }

  /** The reachable replica that leads the newest history. */
  get leader(): HashNode | undefined {
    return this.nodes.find(
      ({ id, role }) =>
        role.writable && role.term >= this.#leaderTermMin && this.machines[id]!.isReachable,
    );
  }

  /** The replicas according to the last leader that has registered. */
  get memberIds(): readonly NodeId[] {
    return this.#registered.memberIds;
  }

  /** An old copy of a single replica returns to an earlier term. */
  get #leaderTermMin(): number {
    return this.scenario.nodeCount === 1 ? 0 : this.#registered.term;
  }

  /** Starts the founding replicas, and the faults. */
  start(): void {
    nodeIds(this.scenario).forEach(() => this.addReplica());
    this.nemesis.start();
  }

  /** Starts a new machine. It joins the group, unless it is one of the founders. */
  addReplica(): Machine {
    const { world, network, scenario, committed, invariants } = this;
    const id = this.machines.length;
    const nameserver = {
      name: 'NameServer',
      roleChanged: (node: WatchedNode, role: RoleStatus) => this.#register(node, role),
    };
    const shared = {
      world,
      network,
      scenario,
      mutation: this.#mutation,
      committed,
      invariants: () => [invariants, nameserver],
      onCommitted: () => committed.add(0, '', 0),
      digestAt: () => true,
      onElected: (node: SimNode) => this.nemesis.leaderElected(node),
      onDeath: () => undefined,
      mayLoseWrites: () => true,
      onSuperseded: () => undefined,
      checksumOf: (index: number, term: number) => invariants.histories.checksumOf(index, term),
      listing: () => (this.machines[id]!.presence === 'up' ? this.#listing() : null),
      reserveTerm: (term: number) =>
        this.machines[id]!.presence === 'up' ? this.#reserve(term) : null,
    };
    const host = new HashHost(this.#random.fork(`host ${id}`), scenario.checkpointProbability);
    const node = new SimNode(id, shared, host, this.#random.fork(`node ${id}`));
    node.nodeConfig.join = id >= scenario.nodeCount;
    node.nodeConfig.address = 'first';
    this.nodes.push(node);
    this.#replicas.set(id, node);
    return this.#add(new ReplicaMachine(world, network, node, host));
  }

  addWitness(): Machine {
    const { world, network, scenario } = this;
    const id = this.machines.length;
    const witness = new SimWitness(id, world, network, scenario, this.#random.fork(`node ${id}`));
    return this.#add(new WitnessMachine(world, network, witness));
  }

  /**
   * Renews the registrations. Stops the machines that the NameServer or the leader reports as
   * excluded or removed, as the broker and the TCP transport do.
   */
  heartbeat(): void {
    for (const node of this.nodes) this.#register(node, node.role);
    const { leader } = this;
    const isCommitted = leader?.driver!.status().membersCommitted === true;
    const removed = isCommitted ? (leader.membership?.removed ?? []) : [];
    for (const machine of this.machines.filter(({ isReachable }) => isReachable)) {
      const { id: nodeId } = machine;
      const node = this.#replicas.get(nodeId);
      const isExcluded = isExcludedBy({ nodeId, term: node?.role.term ?? 0 }, this.#registered);
      if (!isExcluded && !removed.includes(nodeId)) continue;
      machine.become('retired');
      if (node !== undefined) this.nodes.splice(this.nodes.indexOf(node), 1);
    }
  }

  #add(machine: Machine): Machine {
    this.machines.push(machine);
    machine.become('up');
    if (!this.nemesis.running) this.#replicas.get(machine.id)?.keepUp();
    return machine;
  }

  #listing(): { term: number; nodeIds: NodeId[] } {
    const registered = this.nodes.filter(({ id }) => this.machines[id]!.isKnownToRun);
    return { term: this.#registered.term, nodeIds: registered.map(({ id }) => id) };
  }

  #reserve(term: number): number {
    const earlierTerm = this.#reservedTerm;
    this.#reservedTerm = Math.max(term, earlierTerm);
    return earlierTerm;
  }

  #register({ id, membership, nodeConfig }: WatchedNode, { role, term }: RoleStatus): void {
    if (this.machines[id]!.presence !== 'up' || term < this.#registered.term) return;
    const members = namedMembers(membership)?.map((member) => member.id) ?? nodeConfig.voters;
    if (role === 'leader') this.#registered = { term, memberIds: members };
    else if (term > this.#registered.term) this.#registered = { term, memberIds: [] };
  }
}
