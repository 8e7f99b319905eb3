/*
 * Master-slave pairs (R33 to R36, `docs/internals/adr/0044-master-slave-pairs.md`): a sole voter,
 * the master, and a learner that stays one, the slave. The master commits alone, so a promotion of
 * the slave can lose committed entries, which no other step of Raft does.
 *
 * Invariants:
 * - R33: a slave receives only entries that the master has stored, so its whole log is committed.
 * - R34: a synchronous master confirms an entry only after an admitted slave has stored it, and
 *   only an admitted slave can be promoted (`driver/slave-acks.ts`).
 * - R35: a promotion skips to a term that the old master cannot have used. A replica that sees such
 *   a term never leads or follows with its present log again.
 * - R36: a pair grows by making the slave a voter first, so that no majority exists without it
 *   (`changes.ts`).
 */

import { sealMembership } from './changes.js';
import { nextEpochTerm } from './epoch.js';
import { becomeLeader } from './leader.js';
import { type Member } from './membership.js';
import { type Replica } from './replica.js';

/** Why a replica cannot be promoted. Nothing was changed. */
export type PromotionRefusal =
  | 'not-a-slave'
  /** The slave has heard from its master within an election timeout. */
  | 'master-alive'
  /** The slave has not finished its first copy of the log. */
  | 'incomplete';

/** @returns null if this replica can be promoted now */
export function promotionRefusalOf(replica: Replica): PromotionRefusal | null {
  if (replica.lostDisk) return 'incomplete';
  if (!replica.isSlave) return 'not-a-slave';
  return replica.leaderId === null ? null : 'master-alive';
}

/**
 * Makes this slave the master, and the master its slave. The membership entry comes first, so a
 * crash leaves either a slave or a master.
 */
export function promote(replica: Replica): void {
  if (promotionRefusalOf(replica) !== null) return;
  const { id, log, members, membership } = replica;
  const own = members.find((member) => member.id === id)!;
  const master = members.find(({ voter }) => voter)!;
  const swapped: Member[] = [
    { id, voter: true, address: own.address },
    { ...own, id: master.id, address: master.address },
  ];
  // Count from the log: an interrupted promotion may have raised the term already.
  replica.enterTerm(Math.max(nextEpochTerm(log.lastTerm), replica.term + 1));
  replica.vote(id);
  replica.append(sealMembership(replica, swapped, membership!.removed, { followsLoss: true }));
  becomeLeader(replica, false);
}

/** Keeps this replica from leading, or allows it again. */
export function hold(replica: Replica, isHeld: boolean): void {
  replica.isHeld = isHeld;
  if (isHeld && replica.role !== 'follower') replica.becomeFollower(replica.term, null);
}
