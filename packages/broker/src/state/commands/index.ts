/*
 * Commands: every log record that is not a message. Each kind defines its encoding and how it
 * changes the tables.
 *
 * Invariants: applying a command is deterministic. Kind numbers and encodings are a stable on-disk
 * format (docs/internals/formats/commands.md); a replica stops at a kind or version that it does not know.
 *
 * Callers: ../../leader encodes commands, and the state machine decodes and applies them.
 */

import { MqError, readUInt32 } from '@raftmq/base';
import { type TermSink } from '@raftmq/broker-store';
import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { type Tables } from '../tables/tables.js';
import { setClusterSecretKind, type SetClusterSecret } from './cluster-secret.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';
import { advanceCopyKind, type AdvanceCopy } from './copies.js';
import {
  markDiscardedKind,
  type MarkDiscarded,
  markResentKind,
  type MarkResent,
} from './dead-letters.js';
import {
  ackKind,
  changeInvisibleKind,
  deadLetterKind,
  deliverKind,
  renewLeasesKind,
  type Ack,
  type ChangeInvisible,
  type DeadLetter,
  type Deliver,
  type RenewLeases,
} from './delivery.js';
import { deleteGroupKind, putGroupKind, type DeleteGroup, type PutGroup } from './groups.js';
import { changeLaneKind, type ChangeLane } from './lanes.js';
import {
  liteExpireKind,
  liteForgetKind,
  liteSubscribeKind,
  type LiteExpire,
  type LiteForget,
  type LiteSubscribe,
} from './lite.js';
import { messageRunKind, type MessageRunHead } from './message-run.js';
import {
  mergeMetadataKind,
  openMetadataKind,
  type MergeMetadata,
  type OpenMetadata,
} from './metadata.js';
import {
  fireTimersKind,
  putTimerKind,
  recallTimerKind,
  skipKind,
  type FireTimers,
  type PutTimer,
  type RecallTimer,
  type Skip,
} from './timers.js';
import {
  commitOffsetKind,
  deleteOffsetsKind,
  openQueuesKind,
  resetOffsetsKind,
  type CommitOffset,
  type DeleteOffsets,
  type OpenQueues,
  type ResetOffsets,
} from './offsets.js';
import { correctClockKind, type CorrectClock } from './correct-clock.js';
import { lockQueuesKind, type LockQueues } from './locks.js';
import { setFormatKind, type SetFormat } from './set-format.js';
import { deleteTopicKind, putTopicKind, type DeleteTopic, type PutTopic } from './topics.js';
import {
  countChecksKind,
  endTransactionKind,
  forgetOutcomesKind,
  parkHalfKind,
  putHalfKind,
  resumeHalvesKind,
  type CountChecks,
  type EndTransaction,
  type ForgetOutcomes,
  type ParkHalf,
  type PutHalf,
  type ResumeHalves,
} from './transactions.js';
import {
  markObjectKind,
  replaceFilesKind,
  trackObjectsKind,
  type MarkObject,
  type ReplaceFiles,
  type TrackObjects,
} from './archive.js';
import { trimTopicKind, type TrimTopic } from './trim.js';
import { countUnreadKind, type CountUnread } from './unread.js';

export { type ApplyContext } from './command-kind.js';
export { LOCKS_FORMAT_VERSION, type QueueClaim } from './locks.js';
export { type PutTimer } from './timers.js';
export { type ChangeInvisibleResult, type DeliveryName, type LeasedOffset } from './delivery.js';
export { type PlacedQueue, type QueuePlace } from './offsets.js';
export { type EndTransactionResult, type PutHalfResult } from './transactions.js';

/** First three bytes of a command's magic; the fourth is its kind. */
const COMMAND_MAGIC = 0x524d5100;
/** The size of the header before every command's body: size, magic and version. */
export const COMMAND_HEADER_SIZE_BYTES = 9;
const COMMAND_VERSION = 1;

/** A change to the replicated tables. */
export type Command =
  | PutTopic
  | DeleteTopic
  | TrimTopic
  | ReplaceFiles
  | TrackObjects
  | MarkObject
  | CountUnread
  | PutGroup
  | DeleteGroup
  | SetClusterSecret
  | SetFormat
  | CorrectClock
  | Deliver
  | Ack
  | ChangeInvisible
  | DeadLetter
  | RenewLeases
  | LiteSubscribe
  | LiteForget
  | LiteExpire
  | PutTimer
  | FireTimers
  | RecallTimer
  | Skip
  | PutHalf
  | EndTransaction
  | CountChecks
  | ParkHalf
  | ResumeHalves
  | ForgetOutcomes
  | CommitOffset
  | ResetOffsets
  | OpenQueues
  | DeleteOffsets
  | ChangeLane
  | LockQueues
  | MarkResent
  | MarkDiscarded
  | AdvanceCopy
  | OpenMetadata
  | MergeMetadata
  | MessageRunHead;

type Kinds = {
  readonly [K in Command['kind']]: CommandKind<Extract<Command, { readonly kind: K }>>;
};

/** All command kinds. `docs/internals/formats/commands.md` lists their numbers and bodies. */
const kinds: Kinds = {
  'put-topic': putTopicKind,
  'delete-topic': deleteTopicKind,
  'trim-topic': trimTopicKind,
  'replace-files': replaceFilesKind,
  'track-objects': trackObjectsKind,
  'mark-object': markObjectKind,
  'count-unread': countUnreadKind,
  'put-group': putGroupKind,
  'delete-group': deleteGroupKind,
  'set-cluster-secret': setClusterSecretKind,
  'set-format': setFormatKind,
  'correct-clock': correctClockKind,
  deliver: deliverKind,
  ack: ackKind,
  'change-invisible': changeInvisibleKind,
  'dead-letter': deadLetterKind,
  'renew-leases': renewLeasesKind,
  'lite-subscribe': liteSubscribeKind,
  'lite-forget': liteForgetKind,
  'lite-expire': liteExpireKind,
  'put-timer': putTimerKind,
  'fire-timers': fireTimersKind,
  'recall-timer': recallTimerKind,
  skip: skipKind,
  'put-half': putHalfKind,
  'end-transaction': endTransactionKind,
  'count-checks': countChecksKind,
  'park-half': parkHalfKind,
  'resume-halves': resumeHalvesKind,
  'forget-outcomes': forgetOutcomesKind,
  'commit-offset': commitOffsetKind,
  'reset-offsets': resetOffsetsKind,
  'open-queues': openQueuesKind,
  'delete-offsets': deleteOffsetsKind,
  'change-lane': changeLaneKind,
  'lock-queues': lockQueuesKind,
  'mark-resent': markResentKind,
  'mark-discarded': markDiscardedKind,
  'advance-copy': advanceCopyKind,
  'open-metadata': openMetadataKind,
  'merge-metadata': mergeMetadataKind,
  'message-run': messageRunKind,
};

const byNumber = new Map<number, CommandKind<never>>(
  Object.values(kinds).map((kind) => [kind.number, kind as CommandKind<never>]),
);

/**
 * Writes a command as a record, layout in `docs/internals/formats/commands.md`.
 *
 *   0  4 size of the record
 *   4  4 magic 0x524d5100 + kind
 *   8  1 version (1)
 *   9    body
 */
export function encodeCommand(command: Command): Buffer {
  const writer = new BinaryWriter(COMMAND_HEADER_SIZE_BYTES);
  const kind = kinds[command.kind] as CommandKind<Command>;
  kind.write(writer, command);
  const record = writer.finish();
  writeCommandHeader(record, 0, command.kind, record.length);
  return record;
}

/**
 * Writes the size, magic and version of a command record, for callers that encode the body in
 * place.
 * @returns the offset of the body
 */
export function writeCommandHeader(
  target: Buffer,
  at: number,
  kind: Command['kind'],
  sizeBytes: number,
): number {
  target.writeUInt32BE(sizeBytes, at);
  target.writeUInt32BE(COMMAND_MAGIC + kinds[kind].number, at + 4);
  target[at + 8] = COMMAND_VERSION;
  return at + COMMAND_HEADER_SIZE_BYTES;
}

/** The error for a command that needs a newer format version than `tables` have; otherwise null. */
export function commandRefusal(tables: Tables, command: Command): MqError | null {
  const feature = (kinds[command.kind] as CommandKind<Command>).needs?.(command) ?? null;
  return feature && formatRefusal(tables, feature.version, feature.action);
}

/**
 * The error for a feature of a newer format version than `tables` have; otherwise null.
 * @param action completes "cannot"
 */
export function formatRefusal(tables: Tables, version: number, action: string): MqError | null {
  const { formatVersion } = tables.shared;
  if (formatVersion >= version) return null;
  return new MqError(
    'PRECONDITION_FAILED',
    `cannot ${action} before the upgrade is finalized: that needs format version ${version}, and this broker group is at ` +
      `${formatVersion}; upgrade all brokers, then run "raftmq cluster upgrade finalize"`,
  );
}

/** Whether a record's magic is that of a command, of a known kind or not. */
export function isCommandMagic(magic: number): boolean {
  return (magic & 0xffffff00) >>> 0 === COMMAND_MAGIC;
}

/** Whether the record at `at` is the head of a run, in the version that this build writes. */
export function isRunHead(bytes: Buffer, at: number): boolean {
  const magic = readUInt32(bytes, at + 4);
  return magic === COMMAND_MAGIC + messageRunKind.number && bytes[at + 8] === COMMAND_VERSION;
}

/** Whether the command record at `at` is of one of these kinds. Reads only its magic. */
export function isCommandOfKind(
  bytes: Buffer,
  at: number,
  ...wanted: readonly Command['kind'][]
): boolean {
  const number = bytes.readUInt32BE(at + 4) - COMMAND_MAGIC;
  return wanted.some((kind) => kinds[kind].number === number);
}

/**
 * Decodes the command record of `sizeBytes` at `at`. The result does not reference `bytes`.
 * @throws MqError VERSION_UNSUPPORTED for a kind or version of a newer RaftMQ, LOG_CORRUPTED for an
 *   invalid body
 */
export function decodeCommand(bytes: Buffer, at: number, sizeBytes: number): Command {
  if (sizeBytes < COMMAND_HEADER_SIZE_BYTES || at + sizeBytes > bytes.length) {
    throw new MqError(
      'LOG_CORRUPTED',
      `a command record of ${sizeBytes} bytes does not fit its entry`,
    );
  }
  const magic = bytes.readUInt32BE(at + 4);
  const version = bytes[at + 8];
  const number = magic - COMMAND_MAGIC;
  if (bytes.readUInt32BE(at) !== sizeBytes || !isCommandMagic(magic)) {
    throw new MqError('LOG_CORRUPTED', 'a command record does not begin with its size and magic');
  }
  if (version !== COMMAND_VERSION) {
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `command ${number} version ${version}: written by a newer version of RaftMQ`,
    );
  }
  const kind = byNumber.get(number);
  if (kind === undefined) {
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `command kind ${number}: written by a newer version of RaftMQ`,
    );
  }
  const from = at + COMMAND_HEADER_SIZE_BYTES;
  const reader = new BinaryReader(bytes, from, at + sizeBytes, `command ${number}`);
  const command: Command = kind.read(reader);
  reader.finish();
  return command;
}

/** Applies one command to the tables, and passes its index terms to `terms`. */
export function applyCommand(
  context: ApplyContext,
  command: Command,
  terms: TermSink | null,
  position: number,
): unknown {
  const kind = kinds[command.kind] as CommandKind<Command>;
  if (terms !== null) kind.terms?.(command, terms, position);
  return kind.apply(context, command);
}

/** Like {@link commandTerms} for the record at `bytes[at]`. Decodes only the kinds that have terms. */
export function recordTerms(bytes: Buffer, at: number, sink: TermSink, position: number): void {
  const kind = byNumber.get(readUInt32(bytes, at + 4) - COMMAND_MAGIC);
  if (kind === undefined || kind.terms !== undefined)
    commandTerms(decodeCommand(bytes, at, readUInt32(bytes, at)), sink, position);
}

/** Passes a command's index terms to `sink`; see {@link CommandKind.terms}. */
export function commandTerms(command: Command, sink: TermSink, position: number): void {
  (kinds[command.kind] as CommandKind<Command>).terms?.(command, sink, position);
}
