import { MqError } from '@raftmq/base';
import {
  isStoredMessage,
  propertyName,
  stampStoredMessage,
  storedBodySizeBytes,
  storedMessageId,
  storedProperty,
  storedSizeBytes,
  storedTopic,
} from '@raftmq/protocol';
import { outcomeCode } from '../tables/half-table.js';
import { isOutcomeKey } from '../tables/transaction-ids.js';
import { type CommandKind } from './command-kind.js';

/** Stores a half message: consumers see it when its transaction is committed. */
export interface PutHalf {
  readonly kind: 'put-half';
  readonly clientId: string;
  /** The time from the entry's store timestamp to the first transaction check. */
  readonly firstCheckAfterMs: number;
  /** The recovery duration requested by the producer; 0 if none. */
  readonly recoveryMs: number;
  /** The encoded message, without a queue, offset or position. */
  readonly message: Buffer;
  /** The Normal user toward whose share the transaction counts. */
  readonly user?: string;
}

/** The result of `put-half`. A duplicate gets the number of the original. */
export interface PutHalfResult {
  readonly number: number;
  /** Whether the half message was a duplicate. */
  readonly again: boolean;
  /** The log position of the command; 0 for a duplicate. */
  readonly position: number;
}

/** Ends a transaction. For a commit, the message precedes this command in the same entry. */
export interface EndTransaction {
  readonly kind: 'end-transaction';
  readonly number: number;
  readonly commit: boolean;
  /** Wire number of TransactionSource. */
  readonly source: number;
}

interface CountedCheck {
  readonly number: number;
  /** The number of earlier checks, which makes the command idempotent. */
  readonly checksBefore: number;
}

/** Records that transaction checks were sent for these half messages. */
export interface CountChecks {
  readonly kind: 'count-checks';
  /** From the entry's store timestamp to the next check. */
  readonly nextCheckAfterMs: number;
  readonly checks: readonly CountedCheck[];
}

/**
 * Parks a half message that has used up its checks, until an operator resumes it. A readable copy
 * precedes this command in the same entry.
 */
export interface ParkHalf {
  readonly kind: 'park-half';
  readonly number: number;
}

/** Resumes transaction checks for parked half messages. */
export interface ResumeHalves {
  readonly kind: 'resume-halves';
  readonly firstCheckAfterMs: number;
  readonly numbers: readonly number[];
}

/** Drops the oldest outcomes. */
export interface ForgetOutcomes {
  readonly kind: 'forget-outcomes';
  /** The number of the first outcome. The command has no effect unless that is the oldest. */
  readonly firstOutcome: number;
  readonly keys: readonly string[];
}

/** `ended` if the command ended the transaction; `gone` if it was no longer open. */
export type EndTransactionResult = 'ended' | 'gone';

export const putHalfKind: CommandKind<PutHalf> = {
  number: 30,
  write: (writer, command) => {
    writer.text(command.clientId);
    writer.varint(command.firstCheckAfterMs);
    writer.varint(command.recoveryMs);
    writer.bytes(command.message);
    if (command.user !== undefined) writer.text(command.user);
  },
  read: (reader) => {
    const clientId = reader.text();
    const firstCheckAfterMs = reader.varint();
    const recoveryMs = reader.varint();
    const message = reader.bytes();
    if (!isWholeMessage(message)) reader.fail('holds no stored message');
    const command = { kind: 'put-half', clientId, firstCheckAfterMs, recoveryMs, message } as const;
    if (reader.remainingBytes === 0) return command;
    const user = reader.text();
    if (user === '') reader.fail('has an empty user name');
    return { ...command, user };
  },
  apply: ({ tables, nowMs, position }, command): PutHalfResult | MqError => {
    const { message, clientId, recoveryMs } = command;
    const topic = storedTopic(message);
    if (!tables.topics.has(topic)) {
      return new MqError(
        'TOPIC_NOT_FOUND',
        `topic ${topic} was deleted before the message was stored`,
      );
    }
    const transactionId = storedProperty(message, propertyName.TRANSACTION_ID) ?? '';
    const known = tables.halves.find(topic, transactionId);
    if (known !== undefined) return { number: known.number, again: true, position: 0 };
    stampStoredMessage(message, nowMs, position);
    const bodySizeBytes = storedBodySizeBytes(message);
    const half = { topic, transactionId, clientId, bodySizeBytes, storedAtMs: nowMs, recoveryMs };
    const row = tables.halves.add(half, nowMs + command.firstCheckAfterMs, message);
    row.user = command.user ?? null;
    return { number: row.number, again: false, position };
  },
  terms: ({ message }, sink, position) => {
    const messageId = storedMessageId(message);
    if (messageId !== null) sink.messageId(messageId, position);
  },
};

export const endTransactionKind: CommandKind<EndTransaction> = {
  number: 31,
  write: (writer, command) => {
    writer.varint(command.number);
    writer.flag(command.commit);
    writer.varint(command.source);
  },
  read: (reader) => ({
    kind: 'end-transaction',
    number: reader.varint(),
    commit: reader.flag(),
    source: reader.varint(),
  }),
  apply: ({ tables, nowMs }, { number, commit, source }): EndTransactionResult => {
    const row = tables.halves.get(number);
    // The topic was deleted while the decision was in flight.
    if (row === undefined) return 'gone';
    const outcome = commit ? outcomeCode.COMMITTED : outcomeCode.ROLLED_BACK;
    tables.halves.decide(row, outcome, source, nowMs);
    return 'ended';
  },
};

export const countChecksKind: CommandKind<CountChecks> = {
  number: 32,
  write: (writer, command) => {
    writer.varint(command.nextCheckAfterMs);
    writer.varint(command.checks.length);
    for (const check of command.checks) {
      writer.varint(check.number);
      writer.varint(check.checksBefore);
    }
  },
  read: (reader) => {
    const nextCheckAfterMs = reader.varint();
    const checks: CountedCheck[] = [];
    for (let left = reader.count(2); left > 0; left--) {
      checks.push({ number: reader.varint(), checksBefore: reader.varint() });
    }
    return { kind: 'count-checks', nextCheckAfterMs, checks };
  },
  apply: ({ tables, nowMs }, { checks, nextCheckAfterMs }) => {
    for (const { number, checksBefore } of checks) {
      const row = tables.halves.get(number);
      if (row === undefined || row.parked || row.checks !== checksBefore) continue;
      tables.halves.checked(row, nowMs + nextCheckAfterMs);
    }
    return null;
  },
};

export const parkHalfKind: CommandKind<ParkHalf> = {
  number: 33,
  write: (writer, command) => writer.varint(command.number),
  read: (reader) => ({ kind: 'park-half', number: reader.varint() }),
  apply: ({ tables, nowMs }, { number }) => {
    const { halves } = tables;
    const row = halves.get(number);
    if (row === undefined || row.parked) return null;
    halves.park(row, nowMs);
    return null;
  },
};

export const resumeHalvesKind: CommandKind<ResumeHalves> = {
  number: 34,
  write: (writer, command) => {
    writer.varint(command.firstCheckAfterMs);
    writer.varint(command.numbers.length);
    for (const number of command.numbers) writer.varint(number);
  },
  read: (reader) => {
    const firstCheckAfterMs = reader.varint();
    const numbers: number[] = [];
    for (let left = reader.count(1); left > 0; left--) numbers.push(reader.varint());
    return { kind: 'resume-halves', firstCheckAfterMs, numbers };
  },
  apply: ({ tables, nowMs }, { numbers, firstCheckAfterMs }): number => {
    let resumed = 0;
    for (const number of numbers) {
      const row = tables.halves.get(number);
      if (row?.parked !== true) continue;
      tables.halves.resume(row, nowMs + firstCheckAfterMs);
      resumed++;
    }
    return resumed;
  },
};

export const forgetOutcomesKind: CommandKind<ForgetOutcomes> = {
  number: 35,
  write: (writer, command) => {
    writer.varint(command.firstOutcome);
    writer.varint(command.keys.length);
    for (const key of command.keys) writer.text(key);
  },
  read: (reader) => {
    const firstOutcome = reader.varint();
    const keys: string[] = [];
    for (let left = reader.count(1); left > 0; left--) {
      const key = reader.text();
      if (!isOutcomeKey(key)) reader.fail(`names the outcome ${JSON.stringify(key)}`);
      keys.push(key);
    }
    return { kind: 'forget-outcomes', firstOutcome, keys };
  },
  apply: ({ tables }, { firstOutcome, keys }): number => {
    const { numbers } = tables.halves;
    if (firstOutcome !== numbers.firstOutcome) return 0;
    if (keys.length > tables.halves.outcomeCount) return 0;
    tables.halves.forget(keys);
    return keys.length;
  },
};

function isWholeMessage(bytes: Buffer): boolean {
  return bytes.length >= 8 && isStoredMessage(bytes) && storedSizeBytes(bytes) === bytes.length;
}
