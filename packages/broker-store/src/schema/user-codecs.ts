/* The values of the records of users and quotas (`docs/internals/formats/users.md`). */

import { unpooledCopy, type WallMs } from '@raftmq/base';
import { QUOTA_LIMITS, type QuotaLimit } from '@raftmq/protocol';
import { type BinaryReader, type BinaryWriter } from './binary.js';
import { binaryCodec, type Codec } from './kinds.js';
import { readList, readTexts, writeList, writeTexts } from './value-codecs.js';

const VALUE_VERSION = 1;

/** The value of a `user` record. */
export interface Account {
  readonly type: 'Super' | 'Normal';
  readonly status: 'enable' | 'disable';
  readonly createdAtMs: WallMs;
}

/** The value of a `password` record. */
export interface StoredPassword {
  readonly changedAtMs: WallMs;
  /** The same password under one key, or under two during a rotation of the cluster secret. */
  readonly ciphertexts: readonly Buffer[];
}

/** The value of an `acl` record, in the words of the admin API. */
export interface StoredAclEntry {
  readonly policy: string;
  readonly resource: string;
  readonly decision: string;
  readonly actions: readonly string[];
  readonly sourceIps: readonly string[];
}

/** The limits that a quota sets. Infinity overrides a limit of the default quota. */
export type QuotaLimits = Readonly<Partial<Record<QuotaLimit, number>>>;

function versioned<Value>(
  write: (writer: BinaryWriter, value: Value) => void,
  read: (reader: BinaryReader) => Value,
): Codec<Value> {
  return binaryCodec(
    (writer, value) => {
      writer.byte(VALUE_VERSION);
      write(writer, value);
    },
    (reader) =>
      reader.byte() === VALUE_VERSION ? read(reader) : reader.fail('has an unknown format version'),
  );
}

/**
 * Decodes what it cannot read as null, which locks the user. Refusing such a record would keep the
 * permission or the password that it replaces.
 */
function failingClosed<Value>(codec: Codec<Value>): Codec<Value | null> {
  return {
    encode: (value) => codec.encode(value!),
    decode: (bytes, key) => {
      try {
        return codec.decode(bytes, key);
      } catch {
        return null;
      }
    },
  };
}

export const accountCodec = failingClosed(
  versioned<Account>(
    (writer, { type, status, createdAtMs }) => {
      writer.flag(type === 'Super');
      writer.flag(status === 'enable');
      writer.varint(createdAtMs);
    },
    (reader) => ({
      type: reader.flag() ? 'Super' : 'Normal',
      status: reader.flag() ? 'enable' : 'disable',
      createdAtMs: reader.varint(),
    }),
  ),
);

export const passwordCodec = failingClosed(
  versioned<StoredPassword>(
    (writer, { changedAtMs, ciphertexts }) => {
      writer.varint(changedAtMs);
      writeList(writer, ciphertexts, (ciphertext) => writer.bytes(ciphertext));
    },
    (reader) => ({
      changedAtMs: reader.varint(),
      ciphertexts: readList(reader, 1, () => unpooledCopy(reader.bytes())),
    }),
  ),
);

export const aclEntryCodec = failingClosed(
  versioned<StoredAclEntry>(
    (writer, entry) => {
      for (const text of [entry.policy, entry.resource, entry.decision]) writer.text(text);
      writeTexts(writer, entry.actions);
      writeTexts(writer, entry.sourceIps);
    },
    (reader) => ({
      policy: reader.text(),
      resource: reader.text(),
      decision: reader.text(),
      actions: readTexts(reader),
      sourceIps: readTexts(reader),
    }),
  ),
);

/** Skips the limits that a newer version has added. */
export const quotaCodec = versioned<QuotaLimits>(
  (writer, limits) =>
    QUOTA_LIMITS.forEach((limit, number) => {
      const max = limits[limit];
      if (max === undefined) return;
      writer.byte(number);
      writer.varint(max === Infinity ? 0 : max + 1);
    }),
  (reader) => {
    const limits: Partial<Record<QuotaLimit, number>> = {};
    while (reader.remainingBytes > 0) {
      const limit = QUOTA_LIMITS[reader.byte()];
      const stored = reader.varint();
      if (limit !== undefined) limits[limit] = stored === 0 ? Infinity : stored - 1;
    }
    return limits;
  },
);

/** The name of a user. */
export const creatorCodec = versioned<string>(
  (writer, user) => writer.rest(Buffer.from(user)),
  (reader) => reader.rest().toString(),
);
