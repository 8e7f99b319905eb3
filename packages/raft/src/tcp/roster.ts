import { MEMBERS_MAX, namedMembers } from '../core/membership.js';
import { type NodeId } from '../core/types.js';
import { type PeerRegistry } from '../log/peer-registry.js';
import { type GroupView } from '../ports.js';
import { NO_CLAIM, type Claim, type Hello, type Refusal } from './hello.js';

/** The members of an old log, and as many that it does not know. */
const CALLERS_MAX = 2 * MEMBERS_MAX;

export interface RosterOptions {
  readonly nodeId: NodeId;
  /** `host:port` of the raft ports of members for which the log has no address. */
  readonly peers: ReadonlyMap<NodeId, string>;
  readonly peerRegistry: Pick<PeerRegistry, 'takesPart' | 'isSucceeded'>;
}

/**
 * Whom a replica talks to, and where. Its log says so, but may be too old to know the leader that could bring it up to date. So
 * a caller whose log is more recent, as votes compare logs, is believed about itself until this log has come as far.
 */
export class Roster {
  readonly #options: RosterOptions;
  readonly #claims = new Map<NodeId, Claim>();
  #group: GroupView | null = null;

  constructor(options: RosterOptions) {
    this.#options = options;
  }

  follow(group: GroupView): void {
    this.#group = group;
    // One that is still learning has to be able to hear that it is not wanted any more.
    if (!this.#options.peerRegistry.takesPart) return;
    for (const [id, claim] of this.#claims) {
      if (group.isRemoved(id) || !(this.isMember(id) || this.#isTrusted(claim)))
        this.#claims.delete(id);
    }
  }

  /** What this replica says of itself. Until it takes part, its log may have the address of the one that it succeeds. */
  get claim(): Claim {
    const { nodeId, peerRegistry } = this.#options;
    if (this.#group === null) return NO_CLAIM;
    const { lastTerm, lastIndex, membership } = this.#group;
    const address = peerRegistry.takesPart ? (this.#loggedAddress(nodeId) ?? '') : '';
    return { address, lastTerm, lastIndex, hasChanged: membership !== null };
  }

  /** Whom to call. One that recovers only calls back: its log may be at a time when others had these addresses. */
  get wanted(): ReadonlySet<NodeId> {
    const { nodeId } = this.#options;
    const members = this.#mayBeOutdated ? [] : this.#memberIds;
    return new Set([...members, ...this.#claims.keys()].filter((id) => id !== nodeId));
  }

  isMember(id: NodeId): boolean {
    return this.#memberIds.includes(id);
  }

  /** `host:port` of a raft port; null = not known. */
  addressOf(id: NodeId): string | null {
    const claim = this.#claims.get(id);
    if (claim !== undefined && this.#isTrusted(claim)) return claim.address;
    const knowsNoBetter = claim?.address === '' && this.#mayBeOutdated;
    return knowsNoBetter ? null : this.#loggedAddress(id);
  }

  /** Why a caller of this group is not talked to; null = it is. */
  refusalOf(hello: Hello): Refusal | null {
    const { nodeId, peerRegistry } = this.#options;
    const { from, claim } = hello;
    if (this.#group?.isRemoved(from) === true)
      return { reason: `replica ${from} was removed from its group`, forGood: true };
    if (this.#isTrusted(claim) && (this.#claims.has(from) || this.#claims.size < CALLERS_MAX))
      return null;
    if (!this.isMember(from)) {
      const reason = `node ${from} is not in the peers list of node ${nodeId}: a new replica needs "raftmq raft add"`;
      return { reason, forGood: false };
    }
    const address = this.#loggedAddress(from);
    const isElsewhere = this.#hasChanged && claim.address !== '' && claim.address !== address;
    if (!isElsewhere || !peerRegistry.takesPart || !peerRegistry.isSucceeded(from, hello))
      return null;
    return { reason: `replica ${from} was replaced by the one at ${address}`, forGood: true };
  }

  /** A caller that was not refused said this of itself. */
  heard(id: NodeId, claim: Claim): void {
    this.#claims.set(id, claim);
  }

  /** Addresses come from a log that is still being fetched, not from the configuration. */
  get #mayBeOutdated(): boolean {
    return (
      !this.#options.peerRegistry.takesPart &&
      namedMembers(this.#group?.membership ?? null) !== null
    );
  }

  get #hasChanged(): boolean {
    return (this.#group?.membership ?? null) !== null;
  }

  get #memberIds(): readonly NodeId[] {
    return this.#group?.members.map(({ id }) => id) ?? [...this.#options.peers.keys()];
  }

  #loggedAddress(id: NodeId): string | null {
    const address = this.#group?.members.find((member) => member.id === id)?.address ?? '';
    // What follows an @ is for the application.
    return address === '' ? (this.#options.peers.get(id) ?? null) : address.split('@')[0]!;
  }

  /** Where members have never changed, the configuration alone counts. */
  #isTrusted({ address, hasChanged, lastTerm, lastIndex }: Claim): boolean {
    const group = this.#group;
    if (group === null || address === '' || !(hasChanged || this.#hasChanged)) return false;
    return lastTerm === group.lastTerm ? lastIndex > group.lastIndex : lastTerm > group.lastTerm;
  }
}
