import { silentLogger, type Disk } from '@raftmq/base';
import {
  namedMembers,
  PeerRegistry,
  type LogStorage,
  type NodeId,
  type ReplicaStateStore,
} from '@raftmq/raft';
import { type Mutation } from './mutations.js';
import { nodeIds, type Scenario } from './scenario.js';

interface PeerRegistryContext {
  readonly disk: Disk;
  readonly directory: string;
  readonly log: LogStorage;
  /** The group has committed something. */
  readonly hasBegun: () => boolean;
  readonly onSoleCopy: () => Promise<void>;
  readonly onFailure: (error: unknown) => void;
}

/** The membership configuration of one machine. */
export class NodeConfig {
  /** False while a new replica is admitted but has not persisted its admission. */
  isReplicaStateSaved = true;
  /** The machine is out of service: no process starts on it. */
  isEmpty = false;
  /** Like the broker setting `join`. */
  join: boolean;
  /** What the replica reports, and a recovery stores. The simulated network does not use it. */
  address = '';
  readonly #id: NodeId;
  readonly #scenario: Scenario;
  readonly #mutation: Mutation | null;

  constructor(id: NodeId, scenario: Scenario, mutation: Mutation | null) {
    this.#id = id;
    this.#scenario = scenario;
    this.#mutation = mutation;
    this.join = scenario.changesReplicas && id !== scenario.firstNodeId;
  }

  /** The initial voters, as configured on this machine. */
  get voters(): readonly NodeId[] {
    if (this.join) return [];
    return this.#scenario.changesReplicas ? [this.#id] : nodeIds(this.#scenario);
  }

  /** Whether the scenario has events that require a persisted replica state. */
  get needsPeerRegistry(): boolean {
    const { changesReplicas, recoveries, faults } = this.#scenario;
    return changesReplicas || recoveries !== undefined || faults.includes('old-copy');
  }

  /** Opens the registry. Simulated peer handshakes add no information to it. */
  async openPeerRegistry({ log, hasBegun, ...place }: PeerRegistryContext): Promise<PeerRegistry> {
    const isOther = (id: NodeId): boolean => id !== this.#id;
    const peers = this.voters.filter(isOther);
    const peerRegistry = await PeerRegistry.open({
      ...place,
      logger: silentLogger,
      mustExist: false,
      peers,
      named: namedMembers(log.membership)
        ?.map(({ id }) => id)
        .filter(isOther),
      joins: this.join,
      hasStableInodes: this.#mutation !== 'copies-trusted',
      incarnation: () => 'same',
      session: 'same',
    });
    const tookPart = peerRegistry.participates;
    for (const peer of peers)
      peerRegistry.responded(peer, true, hasBegun(), () => (this.isReplicaStateSaved = true));
    this.isReplicaStateSaved = peerRegistry.participates === tookPart;
    return peerRegistry;
  }

  /** The registry as the driver sees it, with the mutation applied. */
  replicaState(peerRegistry: PeerRegistry): ReplicaStateStore {
    if (this.#mutation !== 'admission-not-synced') return peerRegistry;
    return {
      participates: peerRegistry.participates,
      stopVoting: () => peerRegistry.stopVoting(),
      admitted: async (index) => void peerRegistry.admitted(index),
    };
  }
}
