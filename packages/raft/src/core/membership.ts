import { assert, MqError } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from './entry.js';
import { type NodeId } from './types.js';

/** One replica of a group, as its log names it. */
export interface Member {
  readonly id: NodeId;
  /** False = a learner: it gets the log, but neither votes nor is counted, until it has caught up. */
  readonly voter: boolean;
  /** Where it is reached. The core only keeps it: drivers and brokers know what it means. */
  readonly address: string;
}

/** The replicas of a group from the entry at `index` on (R13). */
export interface Membership {
  readonly index: number;
  /** Ascending by id. None = the group begins anew here, with those that it is started with. */
  readonly members: readonly Member[];
  /** Ids that were members: they never come again. */
  readonly removed: readonly NodeId[];
  /**
   * What was in force before, which comes back when the entry is cut off. It is committed: a leader changes nothing while
   * another change is under way. Null where the group had what it began with.
   */
  readonly before: Omit<Membership, 'before'> | null;
}

/** Those that a log names; null = the group has those that it began with. */
export function namedMembers(membership: Membership | null): readonly Member[] | null {
  return membership === null || membership.members.length === 0 ? null : membership.members;
}

/** More are refused: five that vote, and one that takes the place of another. */
export const MEMBERS_MAX = 6;
/** Of an encoded membership: the head of a log file has room for so much. */
export const MEMBERSHIP_SIZE_BYTES_MAX = 3 * 1024;
/** So that it fits, with all members as they are and as they were. */
export const ADDRESS_LENGTH_MAX = 200;

/** The payload of a membership entry; the index is that of the entry. */
export function encodeMembership({ members, removed, before }: Omit<Membership, 'index'>): Buffer {
  return Buffer.from(JSON.stringify({ members, removed, before }));
}

/** @throws MqError LOG_CORRUPTED when it is none */
export function decodeMembership(payload: Buffer, index: number): Membership {
  try {
    const { members, removed, before } = JSON.parse(payload.toString('utf8')) as Membership;
    assert(Array.isArray(members) && Array.isArray(removed), 'a membership has members');
    return { index, members, removed, before };
  } catch (error) {
    const message = `entry ${index} should name the replicas of the group, and cannot be read`;
    throw new MqError('LOG_CORRUPTED', message, { cause: error });
  }
}

/**
 * What is in force when `entry` has been appended, also in place of others.
 * @param current null = the log names no members: the group has those that it began with
 */
export function membershipAfter(current: Membership | null, entry: Entry): Membership | null {
  if (entry.type === entryType.membership)
    return decodeMembership(entry.frame.subarray(ENTRY_HEADER_SIZE_BYTES), entry.index);
  return membershipThrough(current, entry.index - 1);
}

/** What is in force when everything behind `index` has been cut off. */
export function membershipThrough(current: Membership | null, index: number): Membership | null {
  if (current === null || current.index <= index) return current;
  return current.before === null ? null : { ...current.before, before: null };
}
