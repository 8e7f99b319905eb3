/*
 * The metadata records of users and their ACLs (docs/internals/formats/users.md).
 *
 * Each creation of a name starts a new generation, which is part of every key. The status, the
 * password and each ACL entry are separate records, so concurrent changes of different parts all
 * survive a merge.
 */

import { hash } from 'node:crypto';
import { parseAclEntry, parsePolicyType, type AclEntry, type PolicyType } from '@raftmq/auth';
import { METADATA } from '@raftmq/broker-store/schema';

const ENTRY_HASH_LENGTH = 22;

/** The kinds of the records that belong to a user. The second part of each key is the name. */
export const USER_KINDS = ['user', 'password', 'acl', 'deleted-user'] as const;

export function isUserRecord({ key }: { readonly key: string }): boolean {
  return USER_KINDS.some((kind) => METADATA.pathOf(kind, key) !== null);
}

/** One creation of a user name. */
export interface UserId {
  readonly name: string;
  /** The version counter of the creation; 0 for a first admin. */
  readonly generation: number;
}

/** The position of an entry in an ACL. */
export interface EntryId {
  readonly policy: PolicyType;
  readonly resource: string;
}

/** The value of an `acl` record. */
export interface PolicyEntry extends AclEntry, EntryId {}

/** The value of a revoked entry and of a deleted user. Unlike a tombstone, it does not expire. */
export const DELETION_MARKER = Buffer.of(0);

export const accountKey = ({ name, generation }: UserId): string =>
  METADATA.key('user', name, String(generation));
export const passwordKey = ({ name, generation }: UserId): string =>
  METADATA.key('password', name, String(generation));
/** Ends every generation of the name up to the version counter of this record. */
export const deletionKey = (name: string): string => METADATA.key('deleted-user', name);

/** The resource is hashed, because it can be longer than a key. */
export function entryKey({ name, generation }: UserId, { policy, resource }: EntryId): string {
  const digest = hash('sha256', `${policy} ${resource}`, 'base64url');
  return METADATA.key('acl', name, String(generation), digest.slice(0, ENTRY_HASH_LENGTH));
}

/** The generation is NaN for a {@link deletionKey}. */
export function parseKey(key: string): UserId & { readonly kind: string } {
  const { kind, path } = METADATA.parse(key)!;
  return { kind, name: path[0]!, generation: Number(path[1]) };
}

/** @returns null if the value is unreadable, or has a word that this version does not know */
export function decodeEntry(value: Buffer): PolicyEntry | null {
  const stored = METADATA.decode('acl', value);
  try {
    return stored && { policy: parsePolicyType(stored.policy), ...parseAclEntry(stored) };
  } catch {
    return null;
  }
}
