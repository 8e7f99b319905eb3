import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { nodeDisk, silentLogger, systemClock, type Disk } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';
import {
  isStoredMessage,
  prepareStoredMessage,
  writeStoredMessage,
  type PreparedMessage,
} from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry, type Entry } from '@raftmq/raft';
import { SEGMENT_HEAD_SIZE_BYTES } from '../../commitlog/segment-head.js';
import { ArchiveStore, type ArchiveStoreOptions } from '../archive-store.js';
import { type ArchiveWriteLimits } from '../data-builder.js';
import { type ReadCopy } from '../data-reader.js';
import { partPath } from '../part.js';
import {
  type ArchiveCatalog,
  type ArchivedQueue,
  type ArchivedRecord,
  type ArchiveFileInfo,
  type ArchiveJob,
  type ArchivePart,
  type ArchiveSink,
  type Combination,
  type LiveTopic,
} from '../ports.js';
import { writeArchiveFile } from '../write-archive-file.js';

/** A message; with queue id -1, a command about offset 0 of queue 0. */
interface RecordPlan {
  readonly topic: string;
  readonly queueId: number;
  readonly body?: Buffer;
  readonly key?: string;
}

/** A record in the log of the fixture. */
export interface LoggedRecord extends ArchivedQueue, ArchivedRecord {
  readonly offset: number;
  readonly messageId: string;
  readonly key: string;
  readonly tagHash: number;
}

const COMMAND_BYTES = 24;

/** A copy of a part that returns less than it is asked for, as a replica may. */
export function copyOf(bytes: Buffer): ReadCopy {
  return (at, sizeBytes) => Promise.resolve(bytes.subarray(at, at + Math.min(sizeBytes, 700)));
}

/** A temporary directory with log segments, archive files and their catalog. */
export class ArchiveFixture {
  readonly root = mkdtempSync(`${tmpdir()}/raftmq-archive-`);
  readonly directory = `${this.root}/archive`;
  readonly topics = new Map<string, LiveTopic>();
  /** By position. */
  readonly records = new Map<number, LoggedRecord>();
  readonly segments: { path: string; start: number }[] = [];
  catalog: ArchiveCatalog;
  endPosition: number;
  limits: Partial<ArchiveWriteLimits> = { blockBytes: 2048, pageRows: 8 };
  store!: ArchiveStore;
  readonly #endOffsets = new Map<string, number>();
  #entries = 0;
  #files = 0;

  /** @param startPosition where the log and the catalog start */
  constructor(startPosition = 0) {
    this.endPosition = startPosition;
    this.catalog = { startPosition, endPosition: startPosition, files: [] };
    this.roll();
  }

  /** Opens `store`, or closes it and opens it again. */
  async open(options: Partial<ArchiveStoreOptions> = {}): Promise<ArchiveStore> {
    await this.store?.close();
    return (this.store = await ArchiveStore.open({
      directory: this.directory,
      catalog: () => this.catalog,
      clock: systemClock,
      logger: silentLogger,
      ...options,
      disk: withFileRules(options.disk ?? nodeDisk),
    }));
  }

  /** Starts a new segment. */
  roll(): void {
    const segment = { path: `${this.root}/segment-${this.endPosition}`, start: this.endPosition };
    writeFileSync(segment.path, Buffer.alloc(SEGMENT_HEAD_SIZE_BYTES));
    this.segments.push(segment);
  }

  /** Creates or changes a topic. */
  setTopic(name: string, changes: Partial<LiveTopic> = {}): LiveTopic {
    const topic = {
      epoch: 1,
      isLite: false,
      startOffsets: [],
      commandsFromPosition: 0,
      ...this.topics.get(name),
      ...changes,
    };
    this.topics.set(name, topic);
    return topic;
  }

  /** Appends one entry. In a tombstone, the records have offsets but are not in the log. */
  append(plans: readonly RecordPlan[], isTombstone = false): LoggedRecord[] {
    const index = ++this.#entries;
    const entryPosition = this.endPosition;
    const storeTimestampMs = 1_800_000_000_000 + 10 * (index >> 1);
    this.endPosition += ENTRY_HEADER_SIZE_BYTES;
    const logged = plans.map((plan) => this.#record(plan, entryPosition, storeTimestampMs));
    const frame = Buffer.concat([
      Buffer.alloc(ENTRY_HEADER_SIZE_BYTES),
      ...logged.map(({ record }) => record),
    ]);
    sealEntry(isTombstone ? frame.fill(0) : frame, {
      index,
      term: 1,
      position: entryPosition,
      storeTimestampMs,
      type: isTombstone ? entryType.appliedTombstone : entryType.records,
      recordCount: isTombstone ? 0 : plans.length,
    });
    appendFileSync(this.segments.at(-1)!.path, frame);
    return logged;
  }

  isLive({ topic, topicEpoch, queueId, offset, position }: LoggedRecord): boolean {
    const live = this.topics.get(topic);
    if (live?.epoch !== topicEpoch) return false;
    return queueId < 0
      ? position >= live.commandsFromPosition
      : offset >= (live.startOffsets[queueId] ?? 0);
  }

  /** Writes a file from `job.files`, or else from the log after the catalog. */
  write(job: Partial<ArchiveJob> = {}, disk: Disk = nodeDisk): Promise<ArchiveFileInfo> {
    const { directory, topics, segments } = this;
    const { files = [] } = job;
    const fromPosition = files[0]?.fromPosition ?? this.catalog.endPosition;
    const endPosition = files.at(-1)?.endPosition ?? this.endPosition;
    const name = `file-${++this.#files}`;
    return writeArchiveFile(
      disk,
      {
        name,
        directory,
        topics,
        segments,
        files,
        fromPosition,
        endPosition,
        ...job,
      },
      (entry, _, sink) => this.#select(entry, sink),
      this.limits,
    );
  }

  /** Puts a file into the catalog, in place of the files in its range. */
  list(file: ArchiveFileInfo): void {
    const { startPosition, files: old } = this.catalog;
    const files = [
      ...old.filter(({ endPosition }) => endPosition <= file.fromPosition),
      file,
      ...old.filter(({ fromPosition }) => fromPosition >= file.endPosition),
    ];
    this.catalog = { startPosition, endPosition: files.at(-1)!.endPosition, files };
  }

  /** Writes, adds and lists a file. Its inputs stay on the disk. */
  async archive(job: Partial<ArchiveJob> = {}): Promise<ArchiveFileInfo> {
    const file = await this.write(job);
    await this.store.add(file);
    this.list(file);
    return file;
  }

  /** Replaces a file with what its data part, the other files and the ranges of the log have. */
  combine(
    files: readonly ArchiveFileInfo[],
    options: Partial<Combination> = {},
  ): Promise<ArchiveFileInfo> {
    const file = files[0]!;
    const combine = {
      remains: this.path(file, 'data'),
      logRanges: [],
      acceptsLoss: false,
      ...options,
    };
    return this.archive({ files, endPosition: file.endPosition, combine });
  }

  path({ name }: ArchiveFileInfo, part: ArchivePart): string {
    return partPath(this.directory, name, part);
  }

  /** Inverts one bit of a file, in place. */
  flipBit(path: string, at: number): void {
    const bytes = readFileSync(path);
    bytes[at]! ^= 1;
    writeFileSync(path, bytes, { flag: 'r+' });
  }

  async remove(): Promise<void> {
    await this.store?.close();
    rmSync(this.root, { recursive: true, force: true });
  }

  #record(plan: RecordPlan, entryPosition: number, storeTimestampMs: number): LoggedRecord {
    const { topic, queueId } = plan;
    const topicEpoch = (this.topics.get(topic) ?? this.setTopic(topic)).epoch;
    const position = this.endPosition;
    const offset = this.#endOffsets.get(`${topic}/${topicEpoch}/${queueId}`) ?? 0;
    this.#endOffsets.set(`${topic}/${topicEpoch}/${queueId}`, offset + 1);
    const messageId = `id-${position}`;
    const key = plan.key ?? `key-${position}`;
    const tag = String.fromCharCode(65 + (offset % 4));
    const message = queueId < 0 ? null : prepare(plan, messageId, key, tag);
    const record = Buffer.alloc(message?.sizeBytes ?? COMMAND_BYTES, messageId);
    if (message === null) record.writeUInt32BE(COMMAND_BYTES);
    else
      writeStoredMessage(record, 0, message, {
        queueId,
        queueOffset: offset,
        physicalOffset: position,
        storeTimestampMs,
      });
    this.endPosition += record.length;
    const tagHash = tag.charCodeAt(0);
    const logged = {
      topic,
      topicEpoch,
      queueId,
      offset,
      messageId,
      key,
      tagHash,
      record,
      position,
      storeTimestampMs,
      entryPosition: message === null ? entryPosition : position,
    };
    this.records.set(position, logged);
    return logged;
  }

  #select({ frame, position, recordCount }: Entry, sink: ArchiveSink): void {
    for (
      let i = 0, at = ENTRY_HEADER_SIZE_BYTES;
      i < recordCount;
      i++, at += frame.readUInt32BE(at)
    ) {
      const logged = this.records.get(position + at)!;
      if (!this.isLive(logged)) continue;
      if (isStoredMessage(frame, at)) {
        sink.queued(at, logged.topic, logged.queueId, logged.offset);
      } else {
        sink.command(at, logged.topic, 0);
        sink.queueRange(logged.topic, 0, 0, 1, position);
      }
    }
  }
}

function prepare(plan: RecordPlan, messageId: string, key: string, tag: string): PreparedMessage {
  const body = plan.body ?? Buffer.alloc(200, messageId);
  return prepareStoredMessage(
    {
      messageId,
      body,
      tag,
      keys: [key],
      userProperties: [],
      messageGroup: null,
      traceContext: null,
      liteTopic: null,
      priority: null,
      bornTimestampMs: 0,
      bornHost: '127.0.0.1:1',
      gzip: false,
    },
    plan.topic,
  );
}
