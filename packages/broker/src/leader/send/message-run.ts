/*
 * Runs: the send calls for one queue that arrive before the next log entry is sealed share one
 * proposal, one promise and one head with a row for each message.
 *
 * Invariants:
 * - The messages of a queue are sealed in the order of their calls. A call therefore joins only the
 *   newest run of its queue.
 * - Apply stores all messages of a run or none, so one result serves all its calls. Calls for lite
 *   topics therefore share no run: apply decides for each lite topic.
 */

import { assert, isMqError, LayoutKeeper, type MqError, type Steps } from '@raftmq/base';
import {
  viewOf,
  type PreparedMessage,
  type RecordOutput,
  type StoredPlacement,
  type StoredView,
} from '@raftmq/protocol';
import {
  ENTRY_HEADER_SIZE_BYTES,
  type Proposal,
  type RejectReason,
  type SealContext,
} from '@raftmq/raft';
import { type SendListener } from '../../messaging.js';
import { COMMAND_HEADER_SIZE_BYTES, writeCommandHeader } from '../../state/commands/index.js';
import {
  RUN_RECORD_BYTES_MAX,
  RUN_ROW_SIZE_BYTES,
  writeRunRow,
} from '../../state/commands/message-run.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { rejectionError, type NextOffsets, type Proposer } from '../common/proposals.js';

/** The messages of one send call. */
export interface CallRecords {
  readonly count: number;
  /** The exact number of bytes that `write` fills. */
  readonly sizeBytes: number;
  /** The rows of the run's head, if they are encoded in advance. `write` then seals the records. */
  readonly rows?: Buffer;
  /** See `Proposal.frame`. It has space for a head. */
  readonly frame?: Buffer;
  /** Does the work of `write` ahead, for the placement that `write` is expected to get. */
  place?(first: StoredPlacement): Steps<void>;
  /**
   * @param first the placement of the first record, which `write` may change
   * @returns the offset after the last record
   */
  write(output: RecordOutput, at: number, first: StoredPlacement): number;
  /** Message `i`, to compare it with a possible duplicate. */
  prepared(i: number): PreparedMessage;
}

/** Where the first message of a run is stored. */
export interface RunPlace {
  readonly queueId: number;
  readonly firstQueueOffset: number;
}

export interface MessageRunsOptions {
  readonly tables: Tables;
  readonly proposer: Proposer;
  readonly offsets: NextOffsets;
}

/**
 * A run with this many messages takes no more calls, so that concurrent sends still spread over the
 * queues. It is the size of the largest receive.
 */
const JOINED_MESSAGES_MAX = 32;

/** The runs of one topic that are not sealed yet. */
interface OpenRuns {
  /** The newest run by queue id. */
  readonly byQueue: (MessageRun | undefined)[];
  /** The queue of the newest run. */
  newestQueueId: number;
}

/** Creates runs, and adds calls to them. */
export class MessageRuns {
  readonly #options: MessageRunsOptions;
  readonly #open = new WeakMap<TopicRow, OpenRuns>();

  constructor(options: MessageRunsOptions) {
    this.#options = options;
  }

  /**
   * Adds a call without a message group to a run that is not sealed yet.
   * @param queueId null if any queue will do
   * @returns the run, whose last messages are now those of the call; null if none takes the call
   */
  join(topic: TopicRow, queueId: number | null, records: CallRecords): MessageRun | null {
    const open = this.#open.get(topic);
    const run = open?.byQueue[queueId ?? open.newestQueueId];
    return run?.take(records) === true ? run : null;
  }

  /** Proposes a new run. It may be rejected before this method returns. */
  start(
    topic: TopicRow,
    queueId: number,
    messageGroup: string | null,
    records: CallRecords,
  ): MessageRun {
    let open = this.#open.get(topic);
    if (open === undefined) this.#open.set(topic, (open = { byQueue: [], newestQueueId: 0 }));
    const run = new MessageRun(this.#options, open, topic, queueId, messageGroup, records);
    open.byQueue[queueId] = run;
    open.newestQueueId = queueId;
    this.#options.proposer.propose(run);
    return run;
  }
}

/** Completes each record of a run with its checksum, and with its row in the head. */
class RunOutput implements RecordOutput {
  readonly frame: Buffer;
  readonly view: DataView;
  readonly #offsets: NextOffsets;
  #rowAt: number | null;

  /** @param rowAt the offset of the first row in `frame`; null if the run has no head */
  constructor(frame: Buffer, offsets: NextOffsets, rowAt: number | null) {
    this.frame = frame;
    this.view = viewOf(frame);
    this.#offsets = offsets;
    this.#rowAt = rowAt;
  }

  addRows(rows: Buffer): void {
    if (this.#rowAt !== null) this.#rowAt += rows.copy(this.frame, this.#rowAt);
  }

  written(record: StoredView): void {
    this.#offsets.seal(this.frame, record.at);
    if (this.#rowAt === null) return;
    writeRunRow(this.frame, this.#rowAt, record);
    this.#rowAt += RUN_ROW_SIZE_BYTES;
  }
}

const layout = new LayoutKeeper();

/** Proposes the messages of one or more send calls to one queue. */
export class MessageRun implements Proposal {
  readonly topic: TopicRow;
  /** Settles when the entry is committed. Until then the run is in flight. */
  readonly result: Promise<RunPlace>;
  /** What producers wait for: `result`, or an earlier result with asynchronous replication. */
  readonly response: Promise<RunPlace>;
  messageCount: number;
  /** Identifies the run in the deduplicator's table; 0 until it is there. */
  number = 0;
  sizeBytes: number;
  recordCount: number;
  readonly storedByLeader?: () => void;
  readonly #options: MessageRunsOptions;
  readonly #open: OpenRuns;
  readonly #calls: CallRecords[];
  /** The queue that was selected at the time of the first call. */
  readonly #queueId: number;
  /** Its queue is selected again at sealing, because the number of queues may have changed. */
  readonly #messageGroup: string | null;
  readonly #mayHaveHead: boolean;
  /** The calls that wait without a promise, and the index of each one's first message. */
  readonly #listeners: SendListener[] = [];
  readonly #firstMessages: number[] = [];
  #place: RunPlace | null = null;
  #sealedIndex = 0;
  #resolve!: (place: RunPlace) => void;
  #reject!: (error: MqError) => void;

  constructor(
    options: MessageRunsOptions,
    open: OpenRuns,
    topic: TopicRow,
    queueId: number,
    messageGroup: string | null,
    records: CallRecords,
  ) {
    layout.created(this);
    this.#options = options;
    this.#open = open;
    this.topic = topic;
    this.#queueId = queueId;
    this.#messageGroup = messageGroup;
    this.#calls = [records];
    this.#mayHaveHead =
      topic.config.type !== 'LITE' &&
      (records.sizeBytes <= RUN_RECORD_BYTES_MAX || records.rows !== undefined);
    this.messageCount = records.count;
    const headBytes = this.#headSizeBytes(records.count);
    this.sizeBytes = headBytes + records.sizeBytes;
    this.recordCount = records.count + Math.sign(headBytes);
    this.response = this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (options.proposer.acknowledgesEarly !== true) return;
    let resolveStored: (place: RunPlace) => void;
    const stored = new Promise<RunPlace>((resolve) => (resolveStored = resolve));
    this.storedByLeader = () => resolveStored(this.#place!);
    this.response = Promise.race([this.result, stored]);
  }

  get frame(): Buffer | undefined {
    return this.#calls.length === 1 ? this.#calls[0]!.frame : undefined;
  }

  /** Adds a call, if the run and the proposer have space for it. */
  take(records: CallRecords): boolean {
    const count = this.messageCount + records.count;
    if (count > JOINED_MESSAGES_MAX || this.#messageGroup !== null) return false;
    if (records.sizeBytes > RUN_RECORD_BYTES_MAX || this.topic.config.type === 'LITE') return false;
    const headBytes = this.#headSizeBytes(count);
    const moreBytes = records.sizeBytes + headBytes - this.#headSizeBytes(this.messageCount);
    const moreRecords = count + Math.sign(headBytes) - this.recordCount;
    if (this.#options.proposer.extend?.(this, moreBytes, moreRecords) !== true) return false;
    assert(this.#place === null, 'no call joins a run that is sealed');
    this.#calls.push(records);
    this.messageCount = count;
    this.sizeBytes += moreBytes;
    this.recordCount += moreRecords;
    return true;
  }

  /**
   * Passes {@link response} to the call that was added last. All such calls share one reaction.
   * @param count the number of messages of that call
   */
  notify(listener: SendListener, count: number): void {
    this.#firstMessages.push(this.messageCount - count);
    if (this.#listeners.push(listener) > 1) return;
    this.response.then(
      (place) => this.#notifyStored(place),
      (error: unknown) => this.#listeners.forEach((one) => one.failed(error)),
    );
  }

  #notifyStored({ queueId, firstQueueOffset: runOffset }: RunPlace): void {
    for (let i = 0; i < this.#listeners.length; i++) {
      const listener = this.#listeners[i]!;
      const firstQueueOffset = runOffset + this.#firstMessages[i]!;
      try {
        listener.stored({ queueId, firstQueueOffset, outcomes: null });
      } catch (error) {
        listener.failed(error);
      }
    }
  }

  /** Message `i` of the run. */
  prepared(i: number): PreparedMessage {
    let call = 0;
    for (; i >= this.#calls[call]!.count; call++) i -= this.#calls[call]!.count;
    return this.#calls[call]!.prepared(i);
  }

  *stage({ position, storeTimestampMs }: SealContext): Steps<void> {
    const { offsets } = this.#options;
    const { name } = this.topic.config;
    const queueId = offsets.queueOf(name, this.#queueId, this.#messageGroup);
    const queueOffset = offsets.take(name, queueId, 0);
    const physicalOffset =
      position + ENTRY_HEADER_SIZE_BYTES + this.#headSizeBytes(this.messageCount);
    yield* (
      this.#calls[0]!.place?.({ queueId, queueOffset, physicalOffset, storeTimestampMs }) ?? []
    );
  }

  write(frame: Buffer, at: number, { index, position, storeTimestampMs }: SealContext): number {
    this.#close();
    this.#sealedIndex = index;
    const { offsets } = this.#options;
    const { name } = this.topic.config;
    const queueId = offsets.queueOf(name, this.#queueId, this.#messageGroup);
    const firstQueueOffset = offsets.take(name, queueId, this.messageCount);
    this.#place = { queueId, firstQueueOffset };
    const headBytes = this.#headSizeBytes(this.messageCount);
    const rowAt = headBytes === 0 ? null : writeCommandHeader(frame, at, 'message-run', headBytes);
    const output = new RunOutput(frame, offsets, rowAt);
    at += headBytes;
    const placement = { queueId, queueOffset: 0, physicalOffset: 0, storeTimestampMs };
    let queueOffset = firstQueueOffset;
    for (const call of this.#calls) {
      placement.queueOffset = queueOffset;
      placement.physicalOffset = position + at;
      queueOffset += call.count;
      if (call.rows !== undefined) output.addRows(call.rows);
      at = call.write(output, at, placement);
    }
    return at;
  }

  committed(results: readonly unknown[], from: number): void {
    const result = results[from + this.recordCount - this.messageCount];
    if (isMqError(result)) return this.#reject(result);
    const place = this.#place;
    assert(place !== null, 'a run is sealed before it is committed');
    assert(result === place.firstQueueOffset, 'a message is applied at its sealed offset');
    this.#resolve(place);
  }

  rejected(reason: RejectReason): void {
    this.#close();
    this.#reject(rejectionError(reason, this.#sealedIndex));
  }

  /** A single message is as quick to parse as a head. */
  #headSizeBytes(count: number): number {
    const hasHead = this.#mayHaveHead && count > 1;
    return hasHead ? COMMAND_HEADER_SIZE_BYTES + count * RUN_ROW_SIZE_BYTES : 0;
  }

  #close(): void {
    const { byQueue } = this.#open;
    if (byQueue[this.#queueId] === this) byQueue[this.#queueId] = undefined;
  }
}
