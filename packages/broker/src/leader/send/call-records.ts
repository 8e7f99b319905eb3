import { isDeepStrictEqual } from 'node:util';
import { atOnce, type Slicer, type Steps } from '@raftmq/base';
import {
  placeSealedMessages,
  prepareStoredMessage,
  sealStoredMessage,
  StoredView,
  writeStoredMessage,
  type PlainSend,
  type PlainTarget,
  type PreparedMessage,
  type RecordOutput,
  type StoredHost,
  type StoredPlacement,
} from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES } from '@raftmq/raft';
import { COMMAND_HEADER_SIZE_BYTES } from '../../state/commands/index.js';
import { RUN_ROW_SIZE_BYTES, writeRunRow } from '../../state/commands/message-run.js';
import { type CallRecords } from './message-run.js';

const record = new StoredView();

/** The records of a call that took the general path. */
export class PreparedRecords implements CallRecords {
  readonly count: number;
  readonly sizeBytes: number;
  readonly #messages: readonly PreparedMessage[];

  constructor(messages: readonly PreparedMessage[]) {
    let sizeBytes = 0;
    for (const message of messages) sizeBytes += message.sizeBytes;
    this.count = messages.length;
    this.sizeBytes = sizeBytes;
    this.#messages = messages;
  }

  write(output: RecordOutput, at: number, placement: StoredPlacement): number {
    for (const message of this.#messages) {
      const start = at;
      at = writeStoredMessage(output.frame, start, message, placement);
      record.read(output.frame, start, at - start);
      output.written(record);
      placement.queueOffset++;
      placement.physicalOffset += message.sizeBytes;
    }
    return at;
  }

  prepared(i: number): PreparedMessage {
    return this.#messages[i]!;
  }
}

const STEP_BYTES = 32 * 1024;
const ROWS_AT = ENTRY_HEADER_SIZE_BYTES + COMMAND_HEADER_SIZE_BYTES;

/** The records of a large call, encoded in advance into their frame. Sealing only places them. */
export class EncodedRecords extends PreparedRecords {
  readonly frame = Buffer.allocUnsafeSlow(
    ROWS_AT + this.count * RUN_ROW_SIZE_BYTES + this.sizeBytes,
  );
  readonly rows = this.frame.subarray(ROWS_AT, ROWS_AT + this.count * RUN_ROW_SIZE_BYTES);
  readonly #bytes = this.frame.subarray(ROWS_AT + this.rows.length);
  /** The placement of the first record, if all records have theirs. */
  #placed: StoredPlacement | null = null;

  static async of(messages: readonly PreparedMessage[], slicer: Slicer): Promise<EncodedRecords> {
    const records = new EncodedRecords(messages);
    await slicer.run(records.#encode());
    return records;
  }

  *place(first: StoredPlacement): Steps<void> {
    if (isDeepStrictEqual(first, this.#placed)) return;
    this.#placed = null;
    const next = { ...first };
    for (let at = 0; at < this.sizeBytes; yield)
      at = placeSealedMessages(this.#bytes, at, Math.min(at + STEP_BYTES, this.sizeBytes), next);
    this.#placed = { ...first };
  }

  override write({ frame }: RecordOutput, at: number, first: StoredPlacement): number {
    atOnce(this.place(first));
    if (frame.buffer !== this.frame.buffer) this.#bytes.copy(frame, at);
    return at + this.sizeBytes;
  }

  *#encode(): Steps<void> {
    const bytes = this.#bytes;
    const placement = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 0 };
    for (let i = 0, at = 0; i < this.count; i++) {
      const end = writeStoredMessage(bytes, at, this.prepared(i), placement);
      sealStoredMessage(bytes, at);
      record.read(bytes, at, end - at);
      writeRunRow(this.rows, i * RUN_ROW_SIZE_BYTES, record);
      at = end;
      yield;
    }
  }
}

/** The records of a call that took the fast path. They are written from the bytes of its request. */
export class PlainRecords implements CallRecords, PlainTarget {
  readonly count: number;
  readonly sizeBytes: number;
  readonly send: PlainSend;
  readonly topic: string;
  readonly storeHost: StoredHost;
  readonly sender: number;
  #prepared: readonly PreparedMessage[] | null = null;

  constructor(send: PlainSend, topic: string, storeHost: StoredHost, sender: number) {
    this.send = send;
    this.topic = topic;
    this.storeHost = storeHost;
    this.sender = sender;
    this.count = send.count;
    this.sizeBytes = send.sizeBytes(this);
  }

  write(output: RecordOutput, at: number, first: StoredPlacement): number {
    return this.send.write(output, at, this, first);
  }

  prepared(i: number): PreparedMessage {
    this.#prepared ??= this.send
      .messages()
      .map((message) => prepareStoredMessage(message, this.topic, this));
    return this.#prepared[i]!;
  }
}
