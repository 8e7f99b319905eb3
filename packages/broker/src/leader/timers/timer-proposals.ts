import { isMqError, varintSizeBytes, writeVarint, type MqError, type GroupMs } from '@raftmq/base';
import {
  placeStoredMessage,
  writeStoredMessage,
  type PreparedMessage,
  type StoredPlacement,
} from '@raftmq/protocol';
import { type Proposal, type RejectReason, type SealContext } from '@raftmq/raft';
import { type NextOffsets, rejectionError } from '../common/proposals.js';
import {
  COMMAND_HEADER_SIZE_BYTES,
  encodeCommand,
  writeCommandHeader,
} from '../../state/commands/index.js';
import { type TimerName } from '../../state/tables/timers-row.js';

/** A message of a send call and its due time; null if it goes directly to its queue. */
export interface TimedMessage {
  readonly prepared: PreparedMessage;
  readonly dueMs: GroupMs | null;
  /** The log position of the message or its command, set when the entry is sealed. */
  position: number;
}

/**
 * Proposes the messages of a send call with delayed messages, atomically. Each result is a timer id
 * or a queue offset.
 */
export class PutTimersProposal implements Proposal {
  readonly sizeBytes: number;
  readonly recordCount: number;
  readonly #messages: readonly TimedMessage[];
  readonly #queueId: number;
  readonly #offsets: NextOffsets;
  readonly #resolve: (results: readonly number[]) => void;
  readonly #reject: (error: MqError) => void;
  #sealedIndex = 0;

  /** @param queueId the queue for the messages that are already due */
  constructor(
    messages: readonly TimedMessage[],
    queueId: number,
    offsets: NextOffsets,
    resolve: (results: readonly number[]) => void,
    reject: (error: MqError) => void,
  ) {
    let sizeBytes = 0;
    for (const message of messages) sizeBytes += recordSize(message);
    this.sizeBytes = sizeBytes;
    this.recordCount = messages.length;
    this.#messages = messages;
    this.#queueId = queueId;
    this.#offsets = offsets;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  write(frame: Buffer, at: number, context: SealContext): number {
    const { storeTimestampMs } = context;
    this.#sealedIndex = context.index;
    const unplaced: StoredPlacement = {
      queueId: 0,
      queueOffset: 0,
      physicalOffset: 0,
      storeTimestampMs,
    };
    for (const message of this.#messages) {
      const { prepared, dueMs } = message;
      message.position = context.position + at;
      if (dueMs === null) {
        const queueId = this.#offsets.queueOf(prepared.topic, this.#queueId, null);
        writeStoredMessage(frame, at, prepared, {
          queueId,
          queueOffset: this.#offsets.take(prepared.topic, queueId, 1),
          physicalOffset: message.position,
          storeTimestampMs,
        });
        at = this.#offsets.seal(frame, at);
        continue;
      }
      at = writeCommandHeader(frame, at, 'put-timer', recordSize(message));
      at = writeVarint(frame, dueMs, at);
      at = writeVarint(frame, prepared.sizeBytes, at);
      at = writeStoredMessage(frame, at, prepared, unplaced);
    }
    return at;
  }

  committed(results: readonly unknown[], from: number): void {
    const own = results.slice(from, from + this.recordCount);
    const failure = own.find(isMqError);
    if (failure === undefined) this.#resolve(own as readonly number[]);
    else this.#reject(failure);
  }

  rejected(reason: RejectReason): void {
    this.#reject(rejectionError(reason, this.#sealedIndex));
  }
}

function recordSize({ prepared, dueMs }: TimedMessage): number {
  if (dueMs === null) return prepared.sizeBytes;
  const { sizeBytes } = prepared;
  return (
    COMMAND_HEADER_SIZE_BYTES + varintSizeBytes(dueMs) + varintSizeBytes(sizeBytes) + sizeBytes
  );
}

/** A delayed message that is due and is being moved to its queue. */
export interface FiredMessage {
  readonly topic: string;
  readonly queueId: number;
  readonly record: Buffer;
}

/**
 * The callbacks of a {@link FireProposal}. Exactly one is called, except that `fired` may follow
 * `rejected('unknown')`.
 */
export interface FireOutcome {
  /** One result per message: its queue offset, or why it was dropped. */
  fired(results: readonly unknown[]): void;
  /** The entry's timestamp was before a due time, so the entry has no effect. */
  early(): void;
  rejected(reason: RejectReason): void;
}

/** Fires due timers: one entry holds their messages and the command that removes the timers. */
export class FireProposal implements Proposal {
  readonly sizeBytes: number;
  readonly recordCount: number;
  readonly #messages: readonly FiredMessage[];
  readonly #command: Buffer;
  readonly #latestDueMs: GroupMs;
  readonly #offsets: NextOffsets;
  readonly #outcome: FireOutcome;
  #skipped = false;

  /** @param timers all timers to remove, including those whose topic was deleted */
  constructor(
    messages: readonly FiredMessage[],
    timers: readonly TimerName[],
    offsets: NextOffsets,
    outcome: FireOutcome,
  ) {
    this.#messages = messages;
    this.#command = encodeCommand({ kind: 'fire-timers', timers });
    let sizeBytes = this.#command.length;
    for (const { record } of messages) sizeBytes += record.length;
    this.sizeBytes = sizeBytes;
    this.recordCount = messages.length + 1;
    let latestDueMs = 0;
    for (const { dueMs } of timers) if (dueMs > latestDueMs) latestDueMs = dueMs;
    this.#latestDueMs = latestDueMs;
    this.#offsets = offsets;
    this.#outcome = outcome;
  }

  write(frame: Buffer, at: number, context: SealContext): number {
    // The wall clock went back after the timers were found due. Never deliver early.
    if (context.storeTimestampMs < this.#latestDueMs) return this.#skip(frame, at);
    const placement: StoredPlacement = {
      queueId: 0,
      queueOffset: 0,
      physicalOffset: 0,
      storeTimestampMs: context.storeTimestampMs,
    };
    for (const { topic, queueId, record } of this.#messages) {
      placement.queueId = this.#offsets.queueOf(topic, queueId, null);
      placement.queueOffset = this.#offsets.take(topic, placement.queueId, 1);
      placement.physicalOffset = context.position + at;
      placeStoredMessage(record, frame, at, placement);
      at = this.#offsets.seal(frame, at);
    }
    return at + this.#command.copy(frame, at);
  }

  committed(results: readonly unknown[], from: number): void {
    if (this.#skipped) this.#outcome.early();
    else this.#outcome.fired(results.slice(from, from + this.recordCount - 1));
  }

  /** Only updates the metrics: applying the entry has already removed the timers. */
  committedLate(results: readonly unknown[], from: number): void {
    if (!this.#skipped) this.committed(results, from);
  }

  rejected(reason: RejectReason): void {
    // Skip records have no effect, so the timers are pending whether or not the entry commits.
    if (this.#skipped) this.#outcome.early();
    else this.#outcome.rejected(reason);
  }

  /** Fills the proposal's reserved size with no-op records. */
  #skip(frame: Buffer, at: number): number {
    this.#skipped = true;
    for (const { record } of this.#messages) at = skipRecord(frame, at, record.length);
    return skipRecord(frame, at, this.#command.length);
  }
}

/** Writes a no-op record of `sizeBytes`, and returns the offset after it. */
export function skipRecord(frame: Buffer, at: number, sizeBytes: number): number {
  const end = at + sizeBytes;
  frame.fill(0, writeCommandHeader(frame, at, 'skip', sizeBytes), end);
  return end;
}
