/*
 * The head of a run: consecutive messages of one queue, in one entry. It has a row for each message
 * with what apply needs, so that no replica parses the records.
 *
 * Invariant: a row has exactly what parsing its record gives. A reader may therefore skip the head
 * and read the records as any others.
 */

import { readInt32, writeInt32 } from '@raftmq/base';
import { hashKey, hashMessageId, TermHash } from '@raftmq/broker-store';
import { type StoredView } from '@raftmq/protocol';
import { type CommandKind } from './command-kind.js';

/** Precedes the messages of a run. */
export interface MessageRunHead {
  readonly kind: 'message-run';
  readonly rows: Buffer;
}

/** The byte offsets of a row's fields, which are big-endian 32-bit numbers. */
export const runRow = {
  /** The size of the record in the lower 24 bits, and the {@link rowTerms} in the upper 8. */
  SIZE: 0,
  TAG_HASH: 4,
  /** The message index terms of the message id and of the key: high half, then low half. */
  ID: 8,
  KEY: 16,
} as const;
export const RUN_ROW_SIZE_BYTES = 24;
/** The largest record that a row can describe. */
export const RUN_RECORD_BYTES_MAX = 0xff_ffff;

/** Which terms of a message its row has. */
export const rowTerms = {
  ID: 0,
  ID_AND_KEY: 1,
  /** The message has no id, or several keys: parse the record. */
  NONE: 2,
} as const;

export const messageRunKind: CommandKind<MessageRunHead> = {
  number: 81,
  write: (writer, { rows }) => rows.forEach((byte) => writer.byte(byte)),
  read: (reader) => {
    const count = reader.remainingBytes / RUN_ROW_SIZE_BYTES;
    if (count < 1 || !Number.isInteger(count)) reader.fail('has an incomplete row');
    return { kind: 'message-run', rows: reader.rest() };
  },
  // The messages that follow change the tables.
  apply: () => null,
};

const hash = new TermHash();
const SPACE = 0x20;

/** Writes the row of `message` to `frame` at `at`. */
export function writeRunRow(frame: Buffer, at: number, message: StoredView): void {
  const { bytes, idStart, idEnd, keysStart, keysEnd } = message;
  let terms: number = keysEnd > keysStart ? rowTerms.ID_AND_KEY : rowTerms.ID;
  if (idEnd === idStart || message.keysExact) terms = rowTerms.NONE;
  for (let i = keysStart; i < keysEnd; i++) if (bytes[i] === SPACE) terms = rowTerms.NONE;
  writeInt32(frame, message.sizeBytes | (terms << 24), at + runRow.SIZE);
  writeInt32(frame, message.tagHash(), at + runRow.TAG_HASH);
  hashMessageId(hash, bytes, idStart, idEnd);
  writeInt32(frame, hash.high, at + runRow.ID);
  writeInt32(frame, hash.low, at + runRow.ID + 4);
  if (terms === rowTerms.ID_AND_KEY) hashKey(hash, message, keysStart, keysEnd);
  else hash.high = hash.low = 0;
  writeInt32(frame, hash.high, at + runRow.KEY);
  writeInt32(frame, hash.low, at + runRow.KEY + 4);
}

/** The size of the record that the row at `at` describes. */
export function rowSizeBytes(frame: Buffer, at: number): number {
  return readInt32(frame, at + runRow.SIZE) & RUN_RECORD_BYTES_MAX;
}
