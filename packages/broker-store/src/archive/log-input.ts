import { assert, type Disk, type DiskFile, type GroupMs } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, isTombstone, readEntryHeader, type Entry } from '@raftmq/raft';
import { readOrZeros } from '../commitlog/media-errors.js';
import { scanInSteps } from '../commitlog/scan.js';
import { fileOffsetOf } from '../commitlog/segment-head.js';
import { PairBuffer } from '../messageindex/pair-buffer.js';
import { TermCollector } from '../messageindex/term-collector.js';
import { endOffsetOf, type DataBuilder, type OpenQueue } from './data-builder.js';
import { type CommandFacts } from './data-format.js';
import { ForwardedTerms } from './index-builder.js';
import { ArchiveInputError } from './input-error.js';
import { COMMANDS } from './layout.js';
import { isDamage } from './part.js';
import {
  type ArchiveJob,
  type ArchiveSink,
  type PositionRange,
  type SelectRecords,
} from './ports.js';

/** Copies the selected records of log segments into a new file. */
export class LogInput extends TermCollector implements ArchiveSink {
  hasLoss = false;
  /** The store timestamps of the first and the last entry that was read. */
  fromMs: GroupMs | undefined;
  throughMs: GroupMs | undefined;
  /** Where the file ends, once its tables have reached `maxTableBytes`. */
  earlyEnd: number | undefined;
  readonly #maxTableBytes: number;
  readonly #output: DataBuilder;
  readonly #topics: ArchiveJob['topics'];
  readonly #segments: ArchiveJob['segments'];
  readonly #select: SelectRecords;
  #entry: Entry | null = null;
  /** The command whose terms are being received. */
  #command: { readonly queue: OpenQueue; readonly facts: CommandFacts } | null = null;
  #scratch: Buffer | undefined;

  constructor(output: DataBuilder, job: ArchiveJob, select: SelectRecords) {
    super(new PairBuffer(0));
    this.begin(new ForwardedTerms((hash) => this.#command!.facts.terms.push(hash)));
    this.#output = output;
    this.#topics = job.topics;
    this.#maxTableBytes = job.maxTableBytes ?? Infinity;
    this.#segments = job.segments;
    this.#select = select;
  }

  /** @throws ArchiveInputError unless the segments of the job have intact entries for the whole range */
  async copy(disk: Disk, { fromPosition, endPosition }: PositionRange): Promise<void> {
    const segments = this.#segments;
    assert(
      fromPosition === endPosition || (segments[0]?.start ?? Infinity) <= fromPosition,
      `the inputs of the job continue at position ${fromPosition}`,
    );
    for (const [i, segment] of segments.entries()) {
      const from = Math.max(fromPosition, segment.start);
      const end = Math.min(this.earlyEnd ?? endPosition, segments[i + 1]?.start ?? Infinity);
      if (from < end) await this.#copySegment(disk, segment, from, end);
    }
  }

  async #copySegment(
    disk: Disk,
    { path, start }: ArchiveJob['segments'][number],
    from: number,
    end: number,
  ): Promise<void> {
    const damaged = (position: number): Error =>
      new ArchiveInputError(
        { position },
        `${path}: the entry at position ${position} is missing or damaged`,
      );
    const file = await disk.open(path, { create: false }).catch((error: unknown) => {
      throw isDamage(error) ? damaged(from) : error;
    });
    const reached = await this.#scan(file, start, from, end).finally(() => file.close());
    if (reached !== (this.earlyEnd ?? end)) throw damaged(reached);
  }

  queued(at: number, topic: string, queueId: number, queueOffset: number): void {
    const queue = this.#output.queue(topic, this.#topics.get(topic)!, queueId);
    // After a skipped entry, an offset can repeat. The state machine also keeps the first message.
    if (queueOffset >= endOffsetOf(queue))
      this.#output.addRecord(queue, queueOffset, this.#entry!.frame, at, null);
  }

  command(at: number, topic: string, dueMs: GroupMs): void {
    this.#addCommand();
    const { position, storeTimestampMs } = this.#entry!;
    this.#command = {
      queue: this.#output.queue(topic, this.#topics.get(topic)!, COMMANDS),
      facts: {
        position: position + at,
        entryPosition: position,
        storeTimestampMs,
        dueMs,
        terms: [],
      },
    };
  }

  #addCommand(): void {
    if (this.#command === null) return;
    const { queue, facts } = this.#command;
    const at = facts.position - facts.entryPosition;
    this.#output.addRecord(queue, endOffsetOf(queue), this.#entry!.frame, at, facts);
    this.#command = null;
  }

  /** @returns the position after the last intact entry */
  async #scan(file: DiskFile, start: number, from: number, end: number): Promise<number> {
    const first = readEntryHeader(
      await readOrZeros(file, fileOffsetOf(start, from), ENTRY_HEADER_SIZE_BYTES),
    );
    if (first === null) return from;
    const read = async (offset: number, bytesMax: number): Promise<Buffer> => {
      const sizeBytes = Math.min(bytesMax, fileOffsetOf(from, end) - offset);
      return (this.#scratch = await readOrZeros(
        file,
        offset + from - start,
        sizeBytes,
        this.#scratch,
      ));
    };
    const origin = { start: from, firstIndex: first.index, prevTerm: first.term };
    const steps = scanInSteps({ read }, origin, (entry) => {
      this.#entry = entry;
      this.fromMs ??= entry.storeTimestampMs;
      this.throughMs = entry.storeTimestampMs;
      this.hasLoss ||= isTombstone(entry);
      this.#select(entry, this.#topics, this);
      this.#addCommand();
    });
    for (;;) {
      const step = await steps.next();
      await this.#output.spill();
      if (this.#entry !== null && this.#output.index.tableBytes >= this.#maxTableBytes)
        return (this.earlyEnd = this.#entry.position + this.#entry.frame.length);
      if (step.done === true) return step.value.end;
    }
  }
}
