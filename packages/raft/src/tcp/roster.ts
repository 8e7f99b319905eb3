import { isPromotedSince } from '../core/epoch.js';
import { MEMBERS_MAX, namedMembers, raftAddressOf, type Member } from '../core/membership.js';
import { type NodeId } from '../core/types.js';
import { type PeerRegistry } from '../log/peer-registry.js';
import { type GroupView } from '../ports.js';
import { NO_CLAIM, type Claim, type Hello, type Refusal } from './hello.js';

/** Enough for the members in an outdated log, plus as many that it does not list. */
const CALLERS_MAX = 2 * MEMBERS_MAX;

/** Each address is that of a member: `host:port` of its Raft port, and optionally `@` and more. */
export interface RosterOptions {
  readonly nodeId: NodeId;
  /** The addresses in this node's settings. Read on each use, so the caller may update it. */
  readonly peers: ReadonlyMap<NodeId, string>;
  /** More addresses at which a member may be, as from the NameServers. */
  readonly hints?: (id: NodeId) => readonly string[];
  /** See {@link Claim.ownAddress}. */
  readonly ownAddress?: () => string;
  /** See `Identity.copyNote`. */
  readonly copyNote?: () => string;
  readonly peerRegistry: Pick<PeerRegistry, 'participates' | 'isReplaced'>;
}

/** One process of a peer, and its Raft address. */
interface Reached {
  readonly session: string;
  readonly address: string;
}

/**
 * Decides which peers to connect to, and at which addresses (ADR 0110). The log, the peer's
 * handshake, the settings and the NameServers each propose an address. They are tried in that order,
 * and a member is where it has been reached.
 *
 * The log may be too old to list the current leader. A connecting peer is therefore trusted while
 * its log is more up to date, as compared in elections.
 */
export class Roster {
  readonly #options: RosterOptions;
  readonly #callers = new Map<NodeId, Pick<Hello, 'session' | 'claim'>>();
  readonly #reached = new Map<NodeId, Reached>();
  /** What the current search for each peer is based on. */
  readonly #searches = new Map<NodeId, string>();
  #group: GroupView | null = null;
  /** The members in the log that this process started with. */
  #membersAtStart: readonly Member[] | undefined;

  constructor(options: RosterOptions) {
    this.#options = options;
  }

  follow(group: GroupView): void {
    this.#group = group;
    this.#membersAtStart ??= this.#members;
    // A recovering replica keeps its connections, so that it can learn of its own removal.
    if (!this.#options.peerRegistry.participates) return;
    for (const [id, { claim }] of this.#callers) {
      if (group.isRemoved(id) || !(this.isMember(id) || this.#isTrusted(claim)))
        this.#callers.delete(id);
    }
  }

  /**
   * This replica's claim. It omits the logged address where that may belong to another replica: to
   * the replaced one during recovery, or to the original of a copied or moved data directory.
   */
  get claim(): Claim {
    const { nodeId, peerRegistry, peers } = this.#options;
    if (this.#group === null) return NO_CLAIM;
    const { lastTerm, lastIndex, membership } = this.#group;
    const logged = addressIn(this.#members, nodeId);
    const isInherited = logged !== '' && logged === addressIn(this.#membersAtStart, nodeId);
    const isOwn = peerRegistry.participates && !(isInherited && (this.#isCopy || this.#wasMoved));
    return {
      address: isOwn ? raftAddressOf(logged || (peers.get(nodeId) ?? '')) : '',
      ownAddress: this.#options.ownAddress?.() ?? '',
      lastTerm,
      lastIndex,
      hasMembershipEntry: membership !== null,
    };
  }

  /** The peers to dial. */
  get wanted(): ReadonlySet<NodeId> {
    const { nodeId } = this.#options;
    return new Set([...this.#memberIds, ...this.#callers.keys()].filter((id) => id !== nodeId));
  }

  isMember(id: NodeId): boolean {
    return this.#memberIds.includes(id);
  }

  /** Whether the log lists the peer as the witness. */
  isWitness(id: NodeId): boolean {
    return this.#group?.membership?.witness?.id === id;
  }

  /** Whether the peer is a witness that does not vote yet. */
  isJoiningWitness(id: NodeId): boolean {
    const witness = this.#group?.membership?.witness;
    return witness?.id === id && !witness.voter;
  }

  /** Returns `host:port` of each Raft port at which the peer may be, in the order to try them. */
  candidatesOf(id: NodeId): readonly string[] {
    const reached = this.#reachedAt(id);
    // A process does not move. After a partition, it must not be found at a second address.
    const addresses =
      reached === null ? this.#proposals(id, true) : [reached, ...this.#proposals(id, false)];
    return [...new Set(addresses.map(raftAddressOf))];
  }

  /**
   * Whether the peer has restarted or its logged address has changed since the last call. If so, the
   * search for it starts again with the first candidate.
   */
  startsSearch(id: NodeId): boolean {
    const basis = `${this.#callers.get(id)?.session} ${this.#loggedAddress(id)}`;
    if (this.#searches.get(id) === basis) return false;
    this.#searches.set(id, basis);
    this.#reached.delete(id);
    return true;
  }

  /** Records that a peer has accepted a connection. */
  recordReached(id: NodeId, reached: Reached): void {
    this.#reached.set(id, reached);
  }

  /** The member address of each peer whose latest process was connected in both directions. */
  get addresses(): ReadonlyMap<NodeId, string> {
    const found = new Map<NodeId, string>();
    for (const [id, { claim }] of this.#callers) {
      // A peer knows its other ports best, unless it is new and has not seen its entry yet.
      const all = [claim.address === '' ? '' : claim.ownAddress, ...this.#proposals(id, true)];
      const matches = all.filter((one) => raftAddressOf(one) === this.#reachedAt(id));
      const address = matches.find((one) => one.includes('@')) ?? matches[0];
      if (address !== undefined) found.set(id, address);
    }
    return found;
  }

  /** Returns why a peer of this group is rejected, or null if it is accepted. */
  refusalOf(hello: Hello & { readonly isWitness?: boolean }): Refusal | null {
    const { nodeId, peerRegistry } = this.#options;
    const { from, claim } = hello;
    if (this.#group?.isRemoved(from) === true) {
      const isExcluded =
        claim.lastIndex > 0 && isPromotedSince(claim.lastTerm, this.#group.lastTerm);
      return { reason: `replica ${from} was removed from its group`, permanent: true, isExcluded };
    }
    if (hello.isWitness === true && !this.isWitness(from)) {
      const reason = `node ${from} has the key or the certificate of a witness, and is not the witness of node ${nodeId}: a new witness needs "raftmq raft add"`;
      return { reason, permanent: false };
    }
    if (this.#isTrusted(claim) && (this.#callers.has(from) || this.#callers.size < CALLERS_MAX))
      return null;
    if (!this.isMember(from)) {
      const reason = `node ${from} is not in the peers list of node ${nodeId}: a new replica needs "raftmq raft add"`;
      return { reason, permanent: false };
    }
    if (!this.#missedOwnChange(from, claim) || !peerRegistry.isReplaced(from, hello)) return null;
    const address = raftAddressOf(this.#listedAddress(from));
    return { reason: `replica ${from} was replaced by the one at ${address}`, permanent: true };
  }

  /** Records the hello of an accepted peer. */
  recordCaller({ from, session, claim }: Hello): void {
    this.#callers.set(from, { session, claim });
  }

  /** @param mayHaveMoved whether to include the addresses that only a move makes necessary */
  #proposals(id: NodeId, mayHaveMoved: boolean): readonly string[] {
    const { peers, hints } = this.#options;
    const claim = this.#callers.get(id)?.claim ?? NO_CLAIM;
    const configured = peers.get(id) ?? '';
    const logged = this.#loggedAddress(id);
    const isTrusted = this.#isTrusted(claim);
    // If the membership has never changed, the settings define it.
    if (!isTrusted && namedMembers(this.#group?.membership ?? null) === null)
      return configured === '' ? [] : [configured];
    // This may be the machine that "raft replace" has replaced, so it cannot move the member.
    if (!isTrusted && logged !== '' && this.#missedOwnChange(id, claim)) return [logged];
    const claimed = (isTrusted || logged === '') && !this.#isCopy ? claim.address : '';
    const all = mayHaveMoved
      ? [claimed, logged, claim.ownAddress, configured, ...(hints?.(id) ?? [])]
      : [claimed, logged, configured];
    return all.filter((address) => address !== '');
  }

  /** The address in the log; '' if there is none, or it may be that of another machine by now. */
  #loggedAddress(id: NodeId): string {
    const { peers, peerRegistry } = this.#options;
    const address = addressIn(this.#members, id);
    // A recovering replica replays the addresses of the past.
    if (address !== addressIn(this.#membersAtStart, id))
      return peerRegistry.participates ? address : '';
    const prefersSettings = peers.has(id) && (!peerRegistry.participates || this.#wasMoved);
    return this.#isCopy || prefersSettings ? '' : address;
  }

  /** Whether `peers` has placed this replica elsewhere than the log that it started with. */
  get #wasMoved(): boolean {
    const { nodeId, peers } = this.#options;
    const configured = peers.get(nodeId);
    const logged = addressIn(this.#membersAtStart, nodeId);
    return configured !== undefined && raftAddressOf(configured) !== raftAddressOf(logged);
  }

  /** Whether the peer's log has another address for the peer than this replica's log. */
  #missedOwnChange(id: NodeId, { address }: Claim): boolean {
    if (!this.#hasMembershipEntry || !this.#options.peerRegistry.participates) return false;
    return address !== '' && address !== raftAddressOf(this.#listedAddress(id));
  }

  #listedAddress(id: NodeId): string {
    return addressIn(this.#members, id) || (this.#options.peers.get(id) ?? '');
  }

  /** The Raft address of the process that called last; null if it has not been reached. */
  #reachedAt(id: NodeId): string | null {
    const reached = this.#reached.get(id);
    if (reached === undefined) return null;
    return reached.session === this.#callers.get(id)?.session ? reached.address : null;
  }

  get #isCopy(): boolean {
    return (this.#options.copyNote?.() ?? '') !== '';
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

  /** If the membership has never changed, only the configuration is trusted. */
  #isTrusted({ address, ownAddress, hasMembershipEntry, lastTerm, lastIndex }: Claim): boolean {
    const group = this.#group;
    if (group === null || address + ownAddress === '') return false;
    if (!hasMembershipEntry && !this.#hasMembershipEntry) return false;
    return lastTerm === group.lastTerm ? lastIndex > group.lastIndex : lastTerm > group.lastTerm;
  }
}

function addressIn(members: readonly Member[] | undefined, id: NodeId): string {
  return members?.find((member) => member.id === id)?.address ?? '';
}
