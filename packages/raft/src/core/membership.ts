import { checked, MqError, shape, type Shape } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from './entry.js';
import { type NodeId, type SlaveMode } from './types.js';

/** One replica of a group, as recorded in the log. */
export interface Member {
  readonly id: NodeId;
  /** False for a learner, which receives the log but does not vote or count toward quorums. */
  readonly voter: boolean;
  /** The replica's address. The core stores it without interpreting it. */
  readonly address: string;
  /** Set for the slave of a pair, a learner that stays one: whether its master waits for it. */
  readonly slave?: SlaveMode;
}

/** A voter without a log, beside exactly two replicas (W1 to W6). `voter` is false while it joins. */
export type WitnessMember = Omit<Member, 'slave'>;

/** Returns `host:port` of the Raft port in a member's address. The rest belongs to the application. */
export function raftAddressOf(address: string): string {
  return address.split('@')[0]!;
}

/** Returns the slave among the members, or null if they are not a master-slave pair. */
export function slaveOf(members: readonly Member[] | undefined): Member | null {
  return members?.find(({ slave }) => slave !== undefined) ?? null;
}

/** The cluster configuration, in Raft's terms: the members from the entry at `index` on (R13). */
export interface Membership {
  readonly index: number;
  /** Sorted by ID. If empty, the group restarts here with its configured initial members. */
  readonly members: readonly Member[];
  /** Not among the members, so that no code which counts copies can count it. */
  readonly witness?: WitnessMember | undefined;
  /** IDs of former members, which are never reused. */
  readonly removed: readonly NodeId[];
  /**
   * The previous membership, which is restored if this entry is truncated. It is always committed,
   * because only one change runs at a time. Null if the group had its initial members.
   */
  readonly before: Omit<Membership, 'before'> | null;
}

/** Returns the members recorded in the log, or null if the group has its initial members. */
export function namedMembers(membership: Membership | null): readonly Member[] | null {
  return membership === null || membership.members.length === 0 ? null : membership.members;
}

/**
 * Whether other members hold copies that replica `id` can recover its log from (R39, R40). Learners
 * cannot restore the end of a sole voter's log: it would elect itself without them, although the
 * lost entries may have made them voters.
 * @param hasLostEnd whether entries that were durable are missing at the end of the log
 */
export function canRecoverLog(
  id: NodeId,
  members: readonly Member[],
  hasLostEnd: boolean,
): boolean {
  const isSoleVoter = members.every((one) => one.voter === (one.id === id));
  return members.length > 1 && !(hasLostEnd && isSoleVoter && slaveOf(members) === null);
}

/** Five voters, plus one learner that will replace a voter. */
export const MEMBERS_MAX = 6;
/** Maximum size of an encoded membership; a segment header reserves this much. */
export const MEMBERSHIP_SIZE_BYTES_MAX = 3 * 1024;
/** Keeps the current and the previous membership within MEMBERSHIP_SIZE_BYTES_MAX. */
export const ADDRESS_LENGTH_MAX = 200;

const MEMBER = { id: shape.count, voter: shape.flag, address: shape.text };
const MEMBERS = {
  members: shape.list(
    shape.object<Member>({ ...MEMBER, slave: shape.optional(shape.text as Shape<SlaveMode>) }),
  ),
  witness: shape.optional(shape.object<WitnessMember>(MEMBER)),
  removed: shape.list(shape.count),
};
const MEMBERSHIP = shape.object<Omit<Membership, 'index'>>({
  ...MEMBERS,
  before: shape.optional(shape.object({ ...MEMBERS, index: shape.count })) as Shape<
    Membership['before']
  >,
});

/** Encodes the payload of a membership entry. The index comes from the entry header. */
export function encodeMembership(membership: Omit<Membership, 'index'>): Buffer {
  const { members, witness, removed, before } = membership;
  return Buffer.from(JSON.stringify({ members, witness, removed, before }));
}

/** @throws MqError LOG_CORRUPTED if the payload is not a valid membership */
export function decodeMembership(payload: Buffer, index: number): Membership {
  try {
    const json: unknown = JSON.parse(payload.toString('utf8'));
    const decoded = checked(json, MEMBERSHIP, (problem) => new Error(problem));
    const { members, witness, removed, before } = decoded;
    return { index, members, witness, removed, before };
  } catch (error) {
    const message = `membership entry ${index} cannot be decoded`;
    throw new MqError('LOG_CORRUPTED', message, { cause: error });
  }
}

/**
 * Returns the membership in effect after appending `entry`, which may replace other entries.
 * @param current null if the group has its initial members
 */
export function membershipAfter(current: Membership | null, entry: Entry): Membership | null {
  if (entry.type === entryType.membership)
    return decodeMembership(entry.frame.subarray(ENTRY_HEADER_SIZE_BYTES), entry.index);
  return membershipThrough(current, entry.index - 1);
}

/** Returns the membership in effect after truncating all entries after `index`. */
export function membershipThrough(current: Membership | null, index: number): Membership | null {
  if (current === null || current.index <= index) return current;
  return current.before === null ? null : { ...current.before, before: null };
}
