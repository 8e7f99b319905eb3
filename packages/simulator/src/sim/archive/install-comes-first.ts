import { type NodeId, type RoleStatus } from '@raftmq/raft';
import { type BrokerNode } from '../broker/client-network.js';
import { type Invariant, type WatchedNode } from '../cluster/invariants.js';
import { type World } from '../world.js';

/**
 * A replica that awaits a snapshot may delete segments for files that its own checkpoint does not
 * list (ADR 0076). It must therefore not lead before it has the entry that lists them.
 */
export class InstallComesFirst implements Invariant {
  readonly name = 'install-comes-first';
  readonly #world: World;
  readonly #catalogIndex: () => number;
  /** By log: the last entry that its process had applied when it needed a snapshot. */
  readonly #stuckAtIndex = new WeakMap<object, number>();
  /** The entry that a replica must have if it is elected after `term`. */
  readonly #required = new Map<NodeId, { readonly index: number; readonly term: number }>();

  /** @param catalogIndex returns the last committed entry that changed the catalog */
  constructor(world: World, catalogIndex: () => number) {
    this.#world = world;
    this.#catalogIndex = catalogIndex;
  }

  /** Raft has asked the node to prepare for a snapshot. */
  snapshotNeeded(node: BrokerNode): void {
    this.#stuckAtIndex.set(node.log!, node.application!.appliedIndex);
    this.requireCatalog(node);
  }

  /** Whether the node needed a snapshot, and has saved no later state since. */
  awaitsSnapshot({ log, application }: BrokerNode): boolean {
    if (log === null || application === null) return false;
    return application.durableIndex <= (this.#stuckAtIndex.get(log) ?? -1);
  }

  /** From now on, the node may depend on any file of the committed catalog. */
  requireCatalog({ id, role }: BrokerNode): void {
    this.#required.set(id, { index: this.#catalogIndex(), term: role.term });
  }

  roleChanged({ id, chain }: WatchedNode, { role, term }: RoleStatus): void {
    const required = this.#required.get(id);
    if (role !== 'leader' || required === undefined || term <= required.term) return;
    if (chain.lastIndex >= required.index) return;
    this.#world.violate(
      this.name,
      `n${id} needed a snapshot, and leads in term ${term} without the catalog of entry ${required.index}`,
    );
  }
}
