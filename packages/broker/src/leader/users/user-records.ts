/*
 * The metadata records of users and their ACLs (docs/internals/formats/users.md).
 *
 * Each creation of a name starts a new generation, which is part of every key. The status, the
 * password and each ACL entry are separate records, so concurrent changes of different parts all
 * survive a merge.
 */

import { hash } from 'node:crypto';
import { type WallMs } from '@raftmq/base';
import {
  parseAclEntry,
  parsePolicyType,
  type AclEntry,
  type PolicyType,
  type User,
} from '@raftmq/auth';
import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';

const FORMAT_VERSION = 1;
const ENTRY_HASH_LENGTH = 22;

/** The kinds of the records that belong to a user. The second part of each key is the name. */
export const USER_KINDS = ['user', 'password', 'acl', 'deleted-user'] as const;

export function isUserRecord({ key }: { readonly key: string }): boolean {
  return USER_KINDS.some((kind) => key.startsWith(`${kind}/`));
}

/** One creation of a user name. */
export interface UserId {
  readonly name: string;
  /** The version counter of the creation; 0 for a first admin. */
  readonly generation: number;
}

/** The value of a `user` record. */
export interface Account extends Pick<User, 'type' | 'status'> {
  readonly createdAtMs: WallMs;
}

/** The value of a `password` record. */
export interface StoredPassword {
  readonly changedAtMs: WallMs;
  /** The same password under one key, or under two during a rotation of the cluster secret. */
  readonly ciphertexts: readonly Buffer[];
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

export const accountKey = ({ name, generation }: UserId): string => `user/${name}/${generation}`;
export const passwordKey = ({ name, generation }: UserId): string =>
  `password/${name}/${generation}`;
/** Ends every generation of the name up to the version counter of this record. */
export const deletionKey = (name: string): string => `deleted-user/${name}`;

/** The resource is hashed, because it can be longer than a key. */
export function entryKey({ name, generation }: UserId, { policy, resource }: EntryId): string {
  const digest = hash('sha256', `${policy} ${resource}`, 'base64url');
  return `acl/${name}/${generation}/${digest.slice(0, ENTRY_HASH_LENGTH)}`;
}

/** The generation is NaN for a {@link deletionKey}. */
export function parseKey(key: string): UserId & { readonly kind: string } {
  const [kind = '', name = '', generation] = key.split('/');
  return { kind, name, generation: Number(generation) };
}

export function encodeAccount({ type, status, createdAtMs }: Account): Buffer {
  const writer = newWriter();
  writer.flag(type === 'Super');
  writer.flag(status === 'enable');
  writer.varint(createdAtMs);
  return writer.finish();
}

/** @throws MqError if the value is unreadable, like the other decoders */
export function decodeAccount(value: Buffer): Account {
  const reader = readerOf(value);
  return {
    type: reader.flag() ? 'Super' : 'Normal',
    status: reader.flag() ? 'enable' : 'disable',
    createdAtMs: reader.varint(),
  };
}

export function encodePassword({ changedAtMs, ciphertexts }: StoredPassword): Buffer {
  const writer = newWriter();
  writer.varint(changedAtMs);
  writer.varint(ciphertexts.length);
  for (const ciphertext of ciphertexts) writer.bytes(ciphertext);
  return writer.finish();
}

export function decodePassword(value: Buffer): StoredPassword {
  const reader = readerOf(value);
  return {
    changedAtMs: reader.varint(),
    ciphertexts: Array.from({ length: reader.count(1) }, () => reader.bytes()),
  };
}

export function encodeEntry(entry: PolicyEntry): Buffer {
  const writer = newWriter();
  for (const text of [entry.policy, entry.resource, entry.decision]) writer.text(text);
  for (const list of [entry.actions, entry.sourceIps]) {
    writer.varint(list.length);
    for (const text of list) writer.text(text);
  }
  return writer.finish();
}

export function decodeEntry(value: Buffer): PolicyEntry {
  const reader = readerOf(value);
  const list = (): string[] => Array.from({ length: reader.count(1) }, () => reader.text());
  const policy = parsePolicyType(reader.text());
  const resource = reader.text();
  const decision = reader.text();
  return { policy, ...parseAclEntry({ resource, decision, actions: list(), sourceIps: list() }) };
}

function newWriter(): BinaryWriter {
  const writer = new BinaryWriter();
  writer.byte(FORMAT_VERSION);
  return writer;
}

function readerOf(value: Buffer): BinaryReader {
  const reader = new BinaryReader(value, 0, value.length, 'user record');
  if (reader.byte() !== FORMAT_VERSION) reader.fail('has an unknown format version');
  return reader;
}
