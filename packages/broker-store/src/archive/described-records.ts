import { type DataBuilder, endOffsetOf, type OpenQueue } from './data-builder.js';
import { type DataPiece } from './data-reader.js';
import { COMMANDS } from './layout.js';
import { type ArchiveJob } from './ports.js';

/** Tells from the block headers of a damaged file whether a job has found all its live records. */
export class DescribedRecords {
  readonly #topics: ArchiveJob['topics'];
  readonly #output: DataBuilder;
  /** The live offsets in damaged blocks that the output does not have yet. */
  readonly #missing = new Map<OpenQueue, Set<number>>();
  /** A header does not identify its commands, so they are compared by their number. */
  readonly #commandCounts = new Map<OpenQueue, number>();
  #hasStarted = false;
  #hasUnknownDamage = false;

  constructor(topics: ArchiveJob['topics'], output: DataBuilder) {
    this.#topics = topics;
    this.#output = output;
  }

  /** Call it for each piece of the damaged data part. */
  expect(piece: DataPiece): void {
    this.#hasStarted = true;
    if (piece.kind === 'header') return;
    const header = piece.kind === 'block' ? piece : piece.header;
    this.#hasUnknownDamage ||= header === null;
    const topic = header && this.#topics.get(header.topic);
    if (header === null || topic?.epoch !== header.topicEpoch) return;
    const queue = this.#output.queue(header.topic, topic, header.queueId);
    const endOffset = header.fromOffset + header.count;
    if (header.queueId === COMMANDS) this.#commandCounts.set(queue, endOffset);
    if (piece.kind === 'block') return;
    const missing = this.#missing.get(queue) ?? new Set();
    this.#missing.set(queue, missing);
    if (header.queueId === COMMANDS) return;
    const fromOffset = Math.max(header.fromOffset, topic.startOffsets[header.queueId] ?? 0);
    for (let offset = fromOffset; offset < endOffset; offset++) missing.add(offset);
  }

  /** Call it for each message of the output. */
  found(queue: OpenQueue, offset: number): void {
    this.#missing.get(queue)?.delete(offset);
  }

  get areFound(): boolean {
    const isWhole = ([queue, missing]: [OpenQueue, Set<number>]): boolean =>
      queue.queueId === COMMANDS
        ? endOffsetOf(queue) === this.#commandCounts.get(queue)
        : missing.size === 0;
    return this.#hasStarted && !this.#hasUnknownDamage && [...this.#missing].every(isWhole);
  }
}
