/*
 * Reads one topic from the archive files and the log of a broker group, without a state, a catalog or
 * an index. The copies of several replicas and the bucket fill each other's gaps.
 */
import { createHash } from 'node:crypto';
import { basename, extname } from 'node:path';
import { MqError } from '@raftmq/base';
import {
  READABLE,
  storedPhysicalOffset,
  storedQueueId,
  storedQueueOffset,
  WRITABLE,
  type TopicType,
} from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, type Entry } from '@raftmq/raft';
import { readDataPart, type DataPiece } from '../archive/data-reader.js';
import { COMMANDS } from '../archive/layout.js';
import { type PositionRange } from '../archive/ports.js';
import { findEntryHeader, scanInSteps } from '../commitlog/scan.js';
import { fileOffsetOf } from '../commitlog/segment-head.js';
import { type BackupStore } from './backup-store.js';
import { openPart, startOf } from './manifest.js';
import { inLogOrder, mixedLogs, type Records } from './position-merge.js';
import {
  messagesIn,
  messagesOf,
  type QueueRow,
  type TopicRow,
  type TopicSource,
  type Unfinished,
} from './topic-source.js';

/** A data directory, a directory of archive files, or the folder of a broker group in a bucket. */
export interface ArchiveLocation {
  readonly store: BackupStore;
  readonly folder: string;
}

interface StoredFile {
  readonly store: BackupStore;
  readonly path: string;
}

interface DataPart extends StoredFile {
  /** Both are 0 if the header is damaged. */
  fromPosition: number;
  endPosition: number;
  epoch: number;
  sizeBytes: number;
  readonly damage: { readonly at: number; readonly sizeBytes: number }[];
}

type Block = Extract<DataPiece, { kind: 'block' }>;
type Progress = (readBytes: number) => void;

export class ArchivedTopic implements TopicSource {
  readonly queues = new Map<number, QueueRow>();
  readonly attributes = null;
  readonly clockCorrections = null;
  readonly brokerGroups = [];
  readonly wasReassigned = false;
  /** The files with damage in a part of which no location has an intact copy. */
  readonly damagedFiles = new Set<string>();
  /** The names of the files of which the locations have only the index part. */
  missingFiles: string[] = [];
  /** The log positions between the oldest archive file and the newest data that no file covers. */
  readonly missingRanges: PositionRange[] = [];
  /** The size of the files that each pass reads. */
  sizeBytes = 0;
  readonly #name: string;
  readonly #type: TopicType;
  readonly #indexed = new Set<string>();
  /** The messages that no file has, although their queues have earlier and later ones. */
  #absentCount = 0;
  /** The runs of their offsets, as `QUEUE FROM END`. */
  readonly #gaps = new Set<string>();
  #parts: DataPart[] = [];
  #segments: StoredFile[] = [];
  /** That of the newest topic with this name in the archive files. */
  #epoch = 0;
  /** The end of the last archive file. */
  #archiveEnd = 0;
  /** Earlier messages belong to a deleted topic with the same name. */
  #fromPosition = 0;

  private constructor(name: string, type: TopicType) {
    this.#name = name;
    this.#type = type;
  }

  /**
   * Reads all files. Only the first data directory contributes its log, because the ends of several
   * logs can differ.
   * @param type that of the restored topic; no file records it
   * @returns null if no file has a message of the topic
   * @throws MqError BAD_REQUEST if a location has no files, they are of several broker groups, or only
   *   missing files can have the topic
   */
  static async find(
    locations: readonly ArchiveLocation[],
    name: string,
    type: TopicType,
    progress: Progress,
  ): Promise<ArchivedTopic | null> {
    const topic = new ArchivedTopic(name, type);
    for (const location of locations) await topic.#add(location, progress);
    const found = new Set(topic.#parts.map(({ path }) => fileNameOf(path)));
    topic.missingFiles = [...topic.#indexed].filter((one) => !found.has(one));
    for (const part of topic.#parts)
      if (!isReplaced(part, topic.#parts)) topic.damagedFiles.add(part.path);
    topic.#findMissingRanges();
    topic.#parts = topic.#parts.filter(({ epoch }) => epoch === topic.#epoch);
    for (const { sizeBytes } of topic.#parts) topic.sizeBytes += sizeBytes;
    while (!(await topic.#findQueues(progress)));
    if (topic.queues.size > 0) return topic;
    if (topic.absence === '') return null;
    throw new MqError('BAD_REQUEST', `no message of topic "${name}" was found: ${topic.absence}`);
  }

  /** Describes {@link missingFiles} or else {@link missingRanges}, and what to do; '' if there are none. */
  get absence(): string {
    const { length, 0: first } = this.missingFiles;
    if (length > 0)
      return `no location has the data of ${length} archive files, such as ${first}. If they are in S3, also name the folder of the broker group in the bucket`;
    const [range] = this.missingRanges;
    if (range === undefined) return '';
    return `no location has a file for the log positions from ${range.fromPosition} to ${range.endPosition}, which may have had messages of the topic. Also name the other data directories of the broker group, and its folder in the bucket`;
  }

  /** The messages between two others of their queue that a damaged or missing file may have had. */
  get missingCount(): number {
    return this.damagedFiles.size > 0 || this.absence !== '' ? this.#absentCount : 0;
  }

  /**
   * The messages between two others of their queue that intact files omit. The archiver leaves out
   * what has expired, and an older file can outlast that.
   */
  get deletedCount(): number {
    return this.#absentCount - this.missingCount;
  }

  isKnownGap(queueId: number, fromOffset: number, endOffset: number): boolean {
    return this.#gaps.has(`${queueId} ${fromOffset} ${endOffset}`);
  }

  get row(): TopicRow {
    const queues = [...this.queues.keys()].reduce((a, b) => Math.max(a, b)) + 1;
    const permission = READABLE | WRITABLE;
    return { epoch: this.#epoch, type: this.#type, queues, permission, queueCounts: [] };
  }

  get id(): string {
    const facts = [this.#epoch, this.#fromPosition, this.#absentCount, ...this.queues];
    return createHash('sha256').update(JSON.stringify(facts)).digest('hex');
  }

  async *stored(progress: Progress): Records {
    const parts = this.#parts.map((part) => ({
      ...part,
      open: () => this.#inPart(part, progress),
    }));
    const segments = this.#segments.map((segment) => ({
      fromPosition: segmentStart(segment),
      open: () => this.#inSegment(segment, progress),
    }));
    for await (const records of inLogOrder([...parts, ...segments]))
      yield records.filter((record) => storedPhysicalOffset(record) >= this.#fromPosition);
  }

  /** Only the state knows which delayed messages are pending. */
  async *delayed(): AsyncGenerator<never, void> {}

  unfinished(): Promise<Unfinished> {
    return Promise.resolve({ openTransactions: 0, retries: new Map(), deadLetters: new Map() });
  }

  async #add({ store, folder }: ArchiveLocation, progress: Progress): Promise<void> {
    const filesIn = async (directory: string, pattern: RegExp): Promise<StoredFile[]> =>
      (await store.list(directory)).flatMap((name) =>
        pattern.test(name) ? { store, path: `${directory}/${name}` } : [],
      );
    const parts: StoredFile[] = [];
    for (const directory of [folder, `${folder}/archive`, `${folder}/archive.damaged`])
      for (const file of await filesIn(directory, /\.(data|index)$/))
        if (file.path.endsWith('.data')) parts.push(file);
        else this.#indexed.add(fileNameOf(file.path));
    const segments = await filesIn(`${folder}/commitlog`, /^\d{20}$/);
    if (parts.length === 0 && segments.length === 0) {
      const names = (await store.list(folder)).slice(0, 10).join(', ') || 'nothing';
      throw new MqError(
        'BAD_REQUEST',
        `${folder} has no archive files (it contains ${names}): name a data directory, or the folder of one broker group in the bucket`,
      );
    }
    if (this.#segments.length === 0) this.#segments = segments;
    for (const file of parts) {
      const part: DataPart = {
        ...file,
        fromPosition: 0,
        endPosition: 0,
        epoch: -1,
        sizeBytes: 0,
        damage: [],
      };
      for await (const piece of this.#piecesOf(file, (bytes) => {
        part.sizeBytes += bytes;
        progress(bytes);
      }))
        if (piece.kind === 'header') {
          part.fromPosition = piece.fromPosition;
          part.endPosition = piece.endPosition;
          this.#archiveEnd = Math.max(this.#archiveEnd, piece.endPosition);
        } else if (piece.kind === 'damage') part.damage.push(piece);
        else if (this.#isWanted(piece)) part.epoch = Math.max(part.epoch, piece.topicEpoch);
      // Without its header, a part may be truncated.
      if (part.damage[0]?.at === 0) part.damage.push({ at: part.sizeBytes, sizeBytes: Infinity });
      this.#epoch = Math.max(this.#epoch, part.epoch);
      this.#parts.push(part);
    }
  }

  #findMissingRanges(): void {
    const known = this.#parts.filter(({ endPosition }) => endPosition > 0);
    const logStart = this.#segments.map(segmentStart).slice(0, 1);
    const ranges = [
      ...known,
      ...logStart.map((fromPosition) => ({ fromPosition, endPosition: Infinity })),
    ];
    // A copy that was set aside can be much older than the oldest file.
    const current = known.filter(({ path }) => !path.includes('/archive.damaged/'));
    let position = current.reduce((first, part) => Math.min(first, part.fromPosition), Infinity);
    for (const range of ranges.sort((a, b) => a.fromPosition - b.fromPosition)) {
      if (range.fromPosition > position)
        this.missingRanges.push({ fromPosition: position, endPosition: range.fromPosition });
      position = Math.max(position, range.endPosition);
    }
  }

  /** @returns false if an offset repeats in the log, where the topic was then recreated */
  async #findQueues(progress: Progress): Promise<boolean> {
    const lastPositions = new Map<number, number>();
    this.queues.clear();
    this.#gaps.clear();
    this.#absentCount = 0;
    for await (const records of this.stored(progress))
      for (const record of records) {
        const queueId = storedQueueId(record);
        const offset = storedQueueOffset(record);
        const position = storedPhysicalOffset(record);
        const { startOffset = offset, endOffset = offset } = this.queues.get(queueId) ?? {};
        if (offset < endOffset) {
          if (position < this.#archiveEnd) throw mixedLogs(position);
          this.#fromPosition = lastPositions.get(queueId)! + 1;
          return false;
        }
        if (offset > endOffset) this.#gaps.add(`${queueId} ${endOffset} ${offset}`);
        this.#absentCount += offset - endOffset;
        this.queues.set(queueId, { startOffset, endOffset: offset + 1 });
        lastPositions.set(queueId, position);
      }
    return true;
  }

  #isWanted(piece: DataPiece): piece is Block {
    return piece.kind === 'block' && piece.topic === this.#name && piece.queueId !== COMMANDS;
  }

  async *#piecesOf({ store, path }: StoredFile, progress: Progress): AsyncGenerator<DataPiece> {
    const file = await openPart(store, path);
    const read = async (at: number, sizeBytes: number): Promise<Buffer> => {
      const bytes = await file.read(at, sizeBytes);
      progress(bytes.length);
      return bytes;
    };
    try {
      yield* readDataPart(fileNameOf(path), read, file.sizeBytes());
    } finally {
      await file.close();
    }
  }

  /** Keeps the compressed blocks of the topic in memory, and one decompressed block of each queue. */
  async *#inPart(part: DataPart, progress: Progress): Records {
    const queues = new Map<number, Block[]>();
    for await (const piece of this.#piecesOf(part, progress))
      if (this.#isWanted(piece) && piece.topicEpoch === this.#epoch)
        if (queues.get(piece.queueId)?.push(piece) === undefined)
          queues.set(piece.queueId, [piece]);
    async function* decoded(blocks: readonly Block[]): Records {
      for (const block of blocks) yield await messagesIn(block, part.path);
    }
    yield* inLogOrder(
      Array.from(queues.values(), (blocks) => ({ fromPosition: 0, open: () => decoded(blocks) })),
    );
  }

  /** Continues at the next intact entry after damage. */
  async *#inSegment(segment: StoredFile, progress: Progress): Records {
    const start = segmentStart(segment);
    const records: Buffer[] = [];
    const take = (entry: Entry): void => {
      progress(entry.frame.length);
      if (entry.index >= this.#epoch)
        for (const record of messagesOf(entry, segment.path, (topic) => topic === this.#name))
          records.push(record);
    };
    const file = await openPart(segment.store, segment.path);
    try {
      for (let end = start, searchFrom = start; ;) {
        const header = await findEntryHeader(file, start, searchFrom);
        if (header === null) {
          const next = this.#segments[this.#segments.indexOf(segment) + 1];
          if (next !== undefined && segmentStart(next) > Math.max(end, this.#archiveEnd))
            this.damagedFiles.add(segment.path);
          return;
        }
        if (header.position > end) this.damagedFiles.add(segment.path);
        const shiftBytes = header.position - start;
        const steps = scanInSteps(
          { read: (at, sizeBytes) => file.read(at + shiftBytes, sizeBytes) },
          { start: header.position, firstIndex: header.index, prevTerm: 0 },
          take,
        );
        let step = await steps.next();
        for (; step.done !== true; step = await steps.next()) yield records.splice(0);
        yield records.splice(0);
        end = step.value.end;
        searchFrom = end + 1;
        // Zeros are space that no entry has used yet.
        const rest = await file.read(fileOffsetOf(start, end), ENTRY_HEADER_SIZE_BYTES);
        if (rest.some((byte) => byte !== 0)) this.damagedFiles.add(segment.path);
      }
    } finally {
      await file.close();
    }
  }
}

function segmentStart({ path }: StoredFile): number {
  return startOf(basename(path));
}

/** The name of the archive file of a part. Each upload adds 16 random characters to it. */
function fileNameOf(path: string): string {
  return basename(path, extname(path)).replace(/-\w{16}$/, '');
}

/** Whether each damaged range of a part is intact in another copy. */
function isReplaced({ path, damage }: DataPart, parts: readonly DataPart[]): boolean {
  if (damage.length === 0) return true;
  const copies = parts.filter((one) => fileNameOf(one.path) === fileNameOf(path));
  return damage.every((a) =>
    copies.some((copy) =>
      copy.damage.every(
        (b) => b.at >= a.at + Math.max(1, a.sizeBytes) || a.at >= b.at + Math.max(1, b.sizeBytes),
      ),
    ),
  );
}
