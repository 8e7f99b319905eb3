import { readInt32, type Slicer } from '@raftmq/base';
import {
  prepareStoredMessage,
  sealStoredMessage,
  StoredView,
  writePlacement,
  writeStoredMessage,
  type PlainSend,
  type PlainTarget,
  type PreparedMessage,
  type RecordOutput,
  type StoredHost,
  type StoredPlacement,
} from '@raftmq/protocol';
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

/** The records of a large call, encoded in advance. Sealing adds only placements and checksums. */
export class EncodedRecords extends PreparedRecords {
  readonly rows = Buffer.allocUnsafe(this.count * RUN_ROW_SIZE_BYTES);
  readonly #bytes = Buffer.allocUnsafe(this.sizeBytes);

  static async of(messages: readonly PreparedMessage[], slicer: Slicer): Promise<EncodedRecords> {
    const records = new EncodedRecords(messages);
    const bytes = records.#bytes;
    const placement = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 0 };
    let at = 0;
    await slicer.each(messages, (message, i) => {
      writeStoredMessage(bytes, at, message, placement);
      record.read(bytes, at, message.sizeBytes);
      writeRunRow(records.rows, i * RUN_ROW_SIZE_BYTES, record);
      at += message.sizeBytes;
    });
    return records;
  }

  override write({ frame }: RecordOutput, at: number, placement: StoredPlacement): number {
    const end = at + this.#bytes.copy(frame, at);
    while (at < end) {
      const sizeBytes = readInt32(frame, at);
      writePlacement(frame, at, placement);
      sealStoredMessage(frame, at);
      placement.queueOffset++;
      placement.physicalOffset += sizeBytes;
      at += sizeBytes;
    }
    return end;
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
