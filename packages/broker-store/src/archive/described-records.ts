import { type DataBuilder, endOffsetOf, type OpenQueue } from './data-builder.js';
import { type DataPiece } from './data-reader.js';
import { COMMANDS } from './layout.js';
import { type ArchiveJob, type PositionRange } from './ports.js';

/** Tells from the block headers of a damaged file whether a job has found all its live records. */
export class DescribedRecords {
  readonly #topics: ArchiveJob['topics'];
  readonly #output: DataBuilder;
  /** The live offsets in damaged blocks that the output does not have yet. */
  readonly #missing = new Map<OpenQueue, Set<number>>();
  /** The positions at which the damaged blocks may have live commands. */
  readonly #commandRanges = new Map<OpenQueue, PositionRange[]>();
  /** If no input has all those positions, the commands are compared by their number. */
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
    if (header.queueId === COMMANDS) {
      const liveFrom = topic.pending?.fromPosition ?? topic.commandsFromPosition;
      if (header.lastPosition < liveFrom) return;
      const fromPosition = Math.max(header.firstPosition, liveFrom);
      const ranges = this.#commandRanges.get(queue) ?? [];
      ranges.push({ fromPosition, endPosition: header.lastPosition + 1 });
      this.#commandRanges.set(queue, ranges);
      return;
    }
    const missing = this.#missing.get(queue) ?? new Set();
    this.#missing.set(queue, missing);
    const fromOffset = Math.max(header.fromOffset, topic.startOffsets[header.queueId] ?? 0);
    for (let offset = fromOffset; offset < endOffset; offset++) missing.add(offset);
  }

  /** Call it for each message of the output. */
  found(queue: OpenQueue, offset: number): void {
    this.#missing.get(queue)?.delete(offset);
  }

  /** @param isCovered whether the inputs have every record of a range */
  areFound(isCovered: (range: PositionRange) => boolean): boolean {
    const hasCommands = ([queue, ranges]: [OpenQueue, PositionRange[]]): boolean =>
      ranges.every(isCovered) || endOffsetOf(queue) === this.#commandCounts.get(queue);
    return (
      this.#hasStarted &&
      !this.#hasUnknownDamage &&
      [...this.#missing.values()].every(({ size }) => size === 0) &&
      [...this.#commandRanges].every(hasCommands)
    );
  }
}
