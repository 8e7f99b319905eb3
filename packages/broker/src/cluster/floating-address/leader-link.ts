import { type Clock } from '@raftmq/base';
import { type MemberReport } from '@raftmq/protocol';
import { type RaftStatus } from '@raftmq/raft';

/** The members may have heard a lost leader for the last time one heartbeat apart. */
const SKEW_MS = 300;

export interface LeaderLinkOptions {
  readonly status: () => Pick<RaftStatus, 'id' | 'term' | 'leaderId' | 'hasLeader'>;
  /** The members to which this replica has a Raft connection, including a witness. */
  readonly connectedIds: () => readonly number[];
  /** Resolves with null if the member does not respond. Never rejects. */
  readonly reportOf: (nodeId: number) => Promise<Pick<MemberReport, 'term' | 'leaderId'> | null>;
  readonly clock: Clock;
}

/** The leader that this replica has followed last. */
interface Followed {
  readonly leaderId: number;
  readonly term: number;
  readonly atMs: number;
  /** By node ID: whether that member still hears this leader. */
  readonly isHeardBy: Map<number, boolean>;
  readonly askedIds: Set<number>;
}

/**
 * Tells a cut link to the leader from a lost leader: the link is cut if this follower no longer hears
 * its leader, and a third member does. Without that evidence, the leader counts as lost.
 */
export class LeaderLink {
  readonly #options: LeaderLinkOptions;
  #followed: Followed | null = null;

  constructor(options: LeaderLinkOptions) {
    this.#options = options;
  }

  /** As of the last {@link check}. */
  get isCut(): boolean {
    return [...(this.#followed?.isHeardBy.values() ?? [])].includes(true);
  }

  /** Call it several times per second. It does not wait for the members, of which some may be lost. */
  check(): void {
    const { status, connectedIds, reportOf, clock } = this.#options;
    const { id, term, leaderId, hasLeader } = status();
    const atMs = clock.monotonicMs();
    if (hasLeader)
      this.#followed =
        leaderId === null || leaderId === id
          ? null
          : { leaderId, term, atMs, isHeardBy: new Map(), askedIds: new Set() };
    const followed = this.#followed;
    if (followed === null || atMs - followed.atMs < SKEW_MS) return;
    const { isHeardBy, askedIds } = followed;
    for (const peer of new Set([...connectedIds(), ...isHeardBy.keys()])) {
      if (peer === followed.leaderId || askedIds.has(peer) || isHeardBy.get(peer) === false)
        continue;
      askedIds.add(peer);
      void reportOf(peer).then((report) => {
        askedIds.delete(peer);
        isHeardBy.set(
          peer,
          report?.leaderId === followed.leaderId && report.term === followed.term,
        );
      });
    }
  }
}
