import { type GroupMs } from '@raftmq/base';
import { type TermSink } from '@raftmq/broker-store';
import { type BinaryReader, type BinaryWriter } from '@raftmq/broker-store/schema';
import { type Tables } from '../tables/tables.js';

/** The tables, and the log entry that contains the command being applied. */
export interface ApplyContext {
  readonly tables: Tables;
  readonly index: number;
  readonly term: number;
  /** The log position of the command. */
  readonly position: number;
  /** The entry's store timestamp, which is the only clock that a command may use. */
  readonly nowMs: GroupMs;
  /** Whether the previous record of the entry was a message that was stored in its queue. */
  readonly followsStored: boolean;
  /** Reports that a topic was created, updated or deleted. */
  topicChanged(name: string, deleted: boolean): void;
}

/**
 * One kind of command: its number in the log, its encoding, and its effect. Numbers are never
 * reused, and a kind that is no longer written must still be readable.
 */
export interface CommandKind<C> {
  /** 1 .. 255, unique among all kinds. */
  readonly number: number;
  write(writer: BinaryWriter, command: C): void;
  /**
   * The feature that this command uses, if builds with an older format version cannot apply it. The
   * leader does not propose the command until the broker group has that version.
   */
  needs?(command: C): {
    /** The first format version that has the feature. */
    readonly version: number;
    /** Completes the error message "cannot ...". */
    readonly action: string;
  } | null;
  /** Decodes the body. The result must not reference the reader's buffer. */
  read(reader: BinaryReader): C;
  /**
   * Changes the tables. It must be deterministic, and may depend only on the tables, the command,
   * its position, and the entry's index and timestamp.
   * @returns the result for the proposer of the command
   */
  apply(context: ApplyContext, command: C): unknown;
  /**
   * Reports the affected messages to the message index, so that a message trace finds the command.
   * Omitted for commands that affect no message.
   * @param position the position of the command's entry
   */
  terms?(command: C, sink: TermSink, position: number): void;
}
