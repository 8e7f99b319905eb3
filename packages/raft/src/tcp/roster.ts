import { MEMBERS_MAX, namedMembers, type Member } from '../core/membership.js';
import { type NodeId } from '../core/types.js';
import { type PeerRegistry } from '../log/peer-registry.js';
import { type GroupView } from '../ports.js';
import { NO_CLAIM, type Claim, type Hello, type Refusal } from './hello.js';

/** Enough for the members in an outdated log, plus as many that it does not list. */
const CALLERS_MAX = 2 * MEMBERS_MAX;

export interface RosterOptions {
  readonly nodeId: NodeId;
  /** `host:port` of the Raft ports of members whose address is not in the log. */
  readonly peers: ReadonlyMap<NodeId, string>;
  readonly peerRegistry: Pick<PeerRegistry, 'participates' | 'isReplaced'>;
}

/**
 * Decides which peers to connect to, and at which addresses. The log is the primary source, but it
 * may be too old to list the current leader. The address that a connecting peer claims is therefore
 * trusted while that peer's log is more up to date, as compared in elections.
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
    // A recovering replica keeps its connections, so that it can learn of its own removal.
    if (!this.#options.peerRegistry.participates) return;
    for (const [id, claim] of this.#claims) {
      if (group.isRemoved(id) || !(this.isMember(id) || this.#isTrusted(claim)))
        this.#claims.delete(id);
    }
  }

  /**
   * This replica's claim. It omits the address during recovery, when the log may still have the
   * address of the replaced replica.
   */
  get claim(): Claim {
    const { nodeId, peerRegistry } = this.#options;
    if (this.#group === null) return NO_CLAIM;
    const { lastTerm, lastIndex, membership } = this.#group;
    const address = peerRegistry.participates ? (this.#loggedAddress(nodeId) ?? '') : '';
    return { address, lastTerm, lastIndex, hasMembershipEntry: membership !== null };
  }

  /**
   * The peers to dial. A recovering replica whose log has a membership entry dials only peers that
   * connected to it, because the logged addresses may now belong to other replicas.
   */
  get wanted(): ReadonlySet<NodeId> {
    const { nodeId } = this.#options;
    const members = this.#mayBeOutdated ? [] : this.#memberIds;
    return new Set([...members, ...this.#claims.keys()].filter((id) => id !== nodeId));
  }

  isMember(id: NodeId): boolean {
    return this.#memberIds.includes(id);
  }

  /** Whether the peer is a witness that does not vote yet. */
  isJoiningWitness(id: NodeId): boolean {
    const witness = this.#group?.membership?.witness;
    return witness?.id === id && !witness.voter;
  }

  /** Returns `host:port` of the peer's Raft port, or null if unknown. */
  addressOf(id: NodeId): string | null {
    const claim = this.#claims.get(id);
    if (claim !== undefined && this.#isTrusted(claim)) return claim.address;
    const isAddressUnreliable = claim?.address === '' && this.#mayBeOutdated;
    return isAddressUnreliable ? null : this.#loggedAddress(id);
  }

  /** Returns why a peer of this group is rejected, or null if it is accepted. */
  refusalOf(hello: Hello): Refusal | null {
    const { nodeId, peerRegistry } = this.#options;
    const { from, claim } = hello;
    if (this.#group?.isRemoved(from) === true)
      return { reason: `replica ${from} was removed from its group`, permanent: true };
    if (this.#isTrusted(claim) && (this.#claims.has(from) || this.#claims.size < CALLERS_MAX))
      return null;
    if (!this.isMember(from)) {
      const reason = `node ${from} is not in the peers list of node ${nodeId}: a new replica needs "raftmq raft add"`;
      return { reason, permanent: false };
    }
    const address = this.#loggedAddress(from);
    const isElsewhere =
      this.#hasMembershipEntry && claim.address !== '' && claim.address !== address;
    if (!isElsewhere || !peerRegistry.participates || !peerRegistry.isReplaced(from, hello))
      return null;
    return { reason: `replica ${from} was replaced by the one at ${address}`, permanent: true };
  }

  /** Records the claim of an accepted peer. */
  recordClaim(id: NodeId, claim: Claim): void {
    this.#claims.set(id, claim);
  }

  /** Whether the addresses come from a log that is still being recovered. */
  get #mayBeOutdated(): boolean {
    return (
      !this.#options.peerRegistry.participates &&
      namedMembers(this.#group?.membership ?? null) !== null
    );
  }

  get #hasMembershipEntry(): boolean {
    return (this.#group?.membership ?? null) !== null;
  }

  /** The replicas and the witness; undefined before the first call of `follow`. */
  get #members(): readonly Member[] | undefined {
    return this.#group?.members.concat(this.#group.membership?.witness ?? []);
  }

  get #memberIds(): readonly NodeId[] {
    return this.#members?.map(({ id }) => id) ?? [...this.#options.peers.keys()];
  }

  #loggedAddress(id: NodeId): string | null {
    const address = this.#members?.find((member) => member.id === id)?.address ?? '';
    // The part after an @ belongs to the application.
    return address === '' ? (this.#options.peers.get(id) ?? null) : address.split('@')[0]!;
  }

  /** If the membership has never changed, only the configuration is trusted. */
  #isTrusted({ address, hasMembershipEntry, lastTerm, lastIndex }: Claim): boolean {
    const group = this.#group;
    if (group === null || address === '' || !(hasMembershipEntry || this.#hasMembershipEntry))
      return false;
    return lastTerm === group.lastTerm ? lastIndex > group.lastIndex : lastTerm > group.lastTerm;
  }
}
