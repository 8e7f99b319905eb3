import { silentLogger, type Disk } from '@raftmq/base';
import {
  FileHardStateStore,
  forceSingleMember,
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
  readonly onFailure: (error: unknown) => void;
}

/** What the configuration of one machine says of its place in the group. */
export class NodeConfig {
  /** False while a new replica takes part, and would not know that after a crash. */
  isReplicaStateSaved = true;
  /** No process starts on it. */
  isEmpty = false;
  /** As the settings of these names. */
  join: boolean;
  forgetPeers = false;
  readonly #id: NodeId;
  readonly #scenario: Scenario;
  readonly #mutation: Mutation | null;

  constructor(id: NodeId, scenario: Scenario, mutation: Mutation | null) {
    this.#id = id;
    this.#scenario = scenario;
    this.#mutation = mutation;
    this.join = scenario.changesReplicas && id !== scenario.firstNodeId;
  }

  /** Those that it takes the group to have begun with. */
  get voters(): readonly NodeId[] {
    if (this.join) return [];
    return this.#scenario.changesReplicas ? [this.#id] : nodeIds(this.#scenario);
  }

  /** Whether anything happens for which a replica has to know its standing. */
  get needsPeerRegistry(): boolean {
    return this.#scenario.changesReplicas || this.#scenario.faults.includes('old-copy');
  }

  /** Peers say nothing here that it does not know by itself. */
  async openPeerRegistry({ log, hasBegun, ...place }: PeerRegistryContext): Promise<PeerRegistry> {
    const isOther = (id: NodeId): boolean => id !== this.#id;
    const peers = this.voters.filter(isOther);
    const { forgetPeers } = this;
    const peerRegistry = await PeerRegistry.open({
      ...place,
      logger: silentLogger,
      mustExist: false,
      peers,
      named: namedMembers(log.membership)
        ?.map(({ id }) => id)
        .filter(isOther),
      joins: this.join,
      forgetPeers,
      trustCopy: this.#mutation === 'copies-trusted',
      incarnation: () => 'same',
      session: 'same',
    });
    const tookPart = peerRegistry.participates;
    for (const peer of peers)
      peerRegistry.responded(peer, true, hasBegun(), () => (this.isReplicaStateSaved = true));
    this.isReplicaStateSaved = peerRegistry.participates === tookPart;
    if (forgetPeers) {
      const { term } = await new FileHardStateStore({ ...place, logger: silentLogger }).load();
      await forceSingleMember(log, term, this.#id, peerRegistry.forgotten);
    }
    return peerRegistry;
  }

  /** The book as the driver gets it. */
  replicaState(peerRegistry: PeerRegistry): ReplicaStateStore {
    if (this.#mutation !== 'admission-not-synced') return peerRegistry;
    return {
      participates: peerRegistry.participates,
      admitted: async (index) => void peerRegistry.admitted(index),
    };
  }
}
