import {
  groupOfGroupTopic,
  propertyName,
  retryTopic,
  storedProperty,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  topicTypes,
  ClockCorrections,
} from '@raftmq/protocol';
import { isTombstone, type Entry } from '@raftmq/raft';
import { type ArchivedQueue } from '../archive/ports.js';
import { scanInSteps } from '../commitlog/scan.js';
import { readBlocks } from '../install/snapshot-file.js';
import { AcceptedLosses } from './accepted-losses.js';
import { archivedRecords } from './archived-records.js';
import { type BackupStore } from './backup-store.js';
import { type BackupSegment } from './check-backup.js';
import {
  backupBytesOf,
  damaged,
  openPart,
  stateFileOf,
  type ArchiveCopy,
  type BackupManifest,
} from './manifest.js';
import { type Records } from './position-merge.js';
import { RowReader } from './row-reader.js';
import {
  isMessageOf,
  messagesOf,
  type QueueRow,
  type TopicRow,
  type TopicSource,
  type Unfinished,
} from './topic-source.js';

const TIMER_PREFIX = 'c/timer/';
/** The value of a `broker-state/<broker group>` record after a decommission. */
const HAS_LEFT = 2;

/** Reads one topic from a broker group's backup. Yields stored records, a few MiB at a time. */
export class BackupTopic implements TopicSource {
  readonly id: string;
  readonly sizeBytes: number;
  wasReassigned = false;
  clockCorrections = ClockCorrections.NONE;
  readonly #store: BackupStore;
  readonly #directory: string;
  readonly #archive: readonly ArchiveCopy[];
  readonly #segments: readonly BackupSegment[];
  readonly #stateFile: string;
  readonly #name: string;
  /** The rows of this topic, and of all retry and dead-letter topics. */
  readonly #topics = new Map<string, TopicRow>();
  readonly #queues = new Map<string, Map<number, QueueRow>>();
  /** By `retry topic/queue id`: the offset below which the group has consumed every retry. */
  readonly #consumed = new Map<string, number>();
  readonly #brokerGroups = new Set<string>();
  readonly #leftGroups = new Set<string>();
  /** The broker groups that have the topic's queues; empty means all. */
  #topicGroups: readonly string[] = [];
  #limitsRecord: MetadataRecord | null = null;
  /** Of the last topic with this name. */
  #deletion: Version | null = null;
  /** Of the last complete pass of {@link stored}. */
  #losses: AcceptedLosses | null = null;

  private constructor(
    store: BackupStore,
    directory: string,
    manifest: BackupManifest,
    segments: readonly BackupSegment[],
    name: string,
  ) {
    this.id = manifest.stateSha256;
    this.sizeBytes = backupBytesOf(manifest);
    this.#segments = segments;
    this.#store = store;
    this.#directory = directory;
    this.#archive = manifest.archive;
    this.#stateFile = stateFileOf(directory, manifest);
    this.#name = name;
  }

  /**
   * Reads and validates all messages of the topic.
   * @param segments as verified by `checkBackup`
   * @returns null if the broker group had no such topic at the time of the backup
   */
  static async find(
    store: BackupStore,
    directory: string,
    manifest: BackupManifest,
    segments: readonly BackupSegment[],
    name: string,
    progress: (readBytes: number) => void,
  ): Promise<BackupTopic | null> {
    const topic = new BackupTopic(store, directory, manifest, segments, name);
    for await (const block of topic.#rows('r/'))
      for (const { key, value } of block) topic.#load(key.split('/').slice(1), value);
    if (!topic.#topics.has(name)) return null;
    // An invalid message must not leave a topic that is half restored.
    for await (const _ of topic.stored(progress));
    for await (const _ of topic.delayed());
    return topic;
  }

  get row(): TopicRow {
    return this.#topics.get(this.#name)!;
  }

  /** Ignores the limits of a deleted topic with the same name, as the broker does. */
  get limits(): TopicSource['limits'] {
    const { value = null, version = null } = this.#limitsRecord ?? {};
    const isCurrent = value !== null && isNewer(version!, this.#deletion);
    const row = isCurrent ? new RowReader(value, this.#stateFile, null) : null;
    return { retentionMs: row?.next() ?? 0, retentionBytes: row?.next() ?? 0 };
  }

  get brokerGroups(): readonly string[] {
    const isListed = (name: string): boolean =>
      this.#topicGroups.length === 0 || this.#topicGroups.includes(name);
    return [...this.#brokerGroups].filter((name) => isListed(name) && !this.#leftGroups.has(name));
  }

  get queues(): ReadonlyMap<number, QueueRow> {
    return this.#queues.get(this.#name) ?? new Map();
  }

  get acceptedLossCount(): number {
    return this.#losses?.count ?? 0;
  }

  async *stored(progress: (readBytes: number) => void): Records {
    const losses = new AcceptedLosses(this.queues);
    yield* this.#scan(progress, (topic) => topic === this.#name, losses);
    losses.finish();
    this.#losses = losses;
  }

  isKnownGap(queueId: number, fromOffset: number, endOffset: number): boolean {
    return this.#losses?.has(queueId, fromOffset, endOffset) === true;
  }

  async *delayed(): AsyncGenerator<readonly { dueMs: number; record: Buffer }[], void> {
    const isOwn = (topic: string): boolean => topic === this.#name;
    for await (const block of this.#rows(TIMER_PREFIX))
      yield block
        .filter(
          ({ value }) => isMessageOf(value, this.#stateFile, isOwn) && this.#isLiveTimer(value),
        )
        .map(({ key, value }) => ({ dueMs: this.#dueMsOf(key), record: value }));
  }

  #dueMsOf(key: string): number {
    const dueMs = parseInt(key.slice(TIMER_PREFIX.length), 16);
    if (Number.isSafeInteger(dueMs) && dueMs >= 0) return dueMs;
    throw damaged(this.#stateFile, 'a delayed message has an invalid delivery time');
  }

  async unfinished(progress: (readBytes: number) => void): Promise<Unfinished> {
    const retries = new Map<string, number>();
    const deadLetters = new Map<string, number>();
    const isOther = (topic: string): boolean => topic !== this.#name && this.#topics.has(topic);
    const count = (record: Buffer): void => {
      const origin =
        storedProperty(record, propertyName.DLQ_ORIGIN_TOPIC) ??
        storedProperty(record, propertyName.RETRY_TOPIC);
      if (origin !== this.#name) return;
      const group = groupOfGroupTopic(storedTopic(record))!;
      const counts = storedTopic(record) === retryTopic(group) ? retries : deadLetters;
      counts.set(group, (counts.get(group) ?? 0) + 1);
    };
    let openTransactions = 0;
    for await (const block of this.#rows('c/half/'))
      openTransactions += block.filter(({ value }) => storedTopic(value) === this.#name).length;
    for await (const block of this.#rows(TIMER_PREFIX))
      for (const { value } of block)
        if (isMessageOf(value, this.#stateFile, isOther) && this.#isLiveTimer(value)) count(value);
    if ([...this.#queues.keys()].some(isOther))
      for await (const records of this.#scan(progress, isOther))
        for (const record of records) {
          const consumed = this.#consumed.get(`${storedTopic(record)}/${storedQueueId(record)}`);
          if (storedQueueOffset(record) >= (consumed ?? 0)) count(record);
        }
    return { openTransactions, retries, deadLetters };
  }

  #load([table, ...names]: readonly string[], row: Buffer): void {
    if (table === 'shared' && names[0] === 'clock') return this.#loadClock(this.#open(row));
    if (table === 'metadata') return this.#loadMetadata(names, row);
    const [topic = '', queueId] = table === 'delivery' ? names.slice(1) : names;
    if (topic !== this.#name && groupOfGroupTopic(topic) === null) return;
    if (table === 'topic') this.#topics.set(topic, decodeTopicRow(this.#open(row)));
    else if (table === 'delivery' && topic === retryTopic(names[0]!))
      this.#consumed.set(`${topic}/${queueId}`, decodeConsumedOffset(this.#open(row)));
    else if (table === 'queue') {
      if (!/^\d{1,9}$/.test(queueId ?? ''))
        this.#open(row).invalid(`topic ${topic} has a queue without an ID`);
      const queues = this.#queues.get(topic) ?? new Map<number, QueueRow>();
      this.#queues.set(topic, queues.set(Number(queueId), decodeQueueRow(this.#open(row))));
    }
  }

  #loadClock(row: RowReader): void {
    for (let left = row.count(); left > 0; left--) {
      const [groupMs = 0, wallMs = 0, index = 0] = row.list(3);
      this.clockCorrections = this.clockCorrections.with({ groupMs, wallMs, index });
    }
  }

  #loadMetadata([kind, name = '']: readonly string[], row: Buffer): void {
    this.wasReassigned ||= kind === 'fences' && name === this.#name;
    const record = decodeMetadataRow(this.#open(row));
    if (kind === 'retention' && name === this.#name) this.#limitsRecord = record;
    if (kind === 'topic' && name === this.#name) this.#deletion = record.deletion;
    if (record.value === null) return;
    const value = new RowReader(record.value, this.#stateFile, null);
    if (kind === 'broker') this.#brokerGroups.add(name);
    else if (kind === 'broker-state' && value.next() === HAS_LEFT) this.#leftGroups.add(name);
    else if (kind === 'topic' && name === this.#name) this.#topicGroups = decodeTopicGroups(value);
  }

  #open(row: Buffer): RowReader {
    return new RowReader(row, this.#stateFile);
  }

  /** The queue offset field of a timer holds the epoch of its topic. */
  #isLiveTimer(record: Buffer): boolean {
    return storedQueueOffset(record) === this.#topics.get(storedTopic(record))?.epoch;
  }

  /** Whether a record is still in its queue: not deleted with a topic, and not purged. */
  #isLive(record: Buffer, index = Infinity): boolean {
    const topic = storedTopic(record);
    const startOffset = this.#queues.get(topic)?.get(storedQueueId(record))?.startOffset;
    return (
      index >= this.#topics.get(topic)!.epoch &&
      storedQueueOffset(record) >= (startOffset ?? Infinity)
    );
  }

  async *#scan(
    progress: (readBytes: number) => void,
    isWanted: (topic: string) => boolean,
    losses?: AcceptedLosses,
  ): Records {
    const isCurrent = ({ topic, topicEpoch }: ArchivedQueue): boolean =>
      isWanted(topic) && topicEpoch === this.#topics.get(topic)!.epoch;
    for (const file of this.#archive) {
      if (file.hasLoss) losses?.noteLoss(file.endPosition);
      for await (const records of archivedRecords(this.#store, this.#directory, file, isCurrent)) {
        const live = records.filter((record) => this.#isLive(record));
        for (const record of live) losses?.noteMessage(record);
        yield live;
      }
      progress(file.data.sizeBytes + file.index.sizeBytes);
    }
    const archiveEnd = this.#archive.at(-1)?.endPosition ?? 0;
    for (const { path, origin, end } of this.#segments) {
      const records: Buffer[] = [];
      const take = (entry: Entry): void => {
        if (entry.position >= end) return;
        progress(entry.frame.length);
        if (entry.position < archiveEnd) return;
        if (isTombstone(entry)) losses?.noteLoss(entry.position + entry.frame.length);
        for (const record of messagesOf(entry, path, isWanted)) {
          if (!this.#isLive(record, entry.index)) continue;
          losses?.noteMessage(record);
          records.push(record);
        }
      };
      const file = await openPart(this.#store, path);
      try {
        for (const steps = scanInSteps(file, origin, take); ;) {
          const step = await steps.next();
          yield records.splice(0);
          if (step.done !== true) continue;
          if (step.value.end < end)
            throw damaged(path, 'the file has changed since it was checked');
          break;
        }
      } finally {
        await file.close();
      }
    }
  }

  async *#rows(prefix: string): AsyncGenerator<readonly { key: string; value: Buffer }[], void> {
    const file = await openPart(this.#store, this.#stateFile);
    try {
      for await (const block of readBlocks(file))
        if (block.kind === 'rows')
          yield block.rows
            .map(({ key, value }) => ({ key: key.toString(), value }))
            .filter(({ key }) => key.startsWith(prefix));
    } finally {
      await file.close();
    }
  }
}

/** A bit of the type's byte: the minimum of read queues follows the permission. */
const HAS_READ_QUEUES = 0x40;

function decodeTopicRow(row: RowReader): TopicRow {
  const epoch = row.next();
  row.text();
  const bits = row.next();
  const type = topicTypes[bits & ~HAS_READ_QUEUES] ?? row.unsupported();
  const queues = row.next();
  const permission = row.next();
  if ((bits & HAS_READ_QUEUES) !== 0) row.next();
  row.list(2 * row.count());
  const before = Array.from({ length: row.count() }, () => row.list(row.count()).length);
  const kept = row.list(before.length).filter((count) => count > 0);
  return {
    epoch,
    type,
    queues,
    permission,
    queueCounts: [...new Set([...before, ...kept, queues])],
  };
}

interface Version {
  readonly counter: number;
  readonly brokerGroup: string;
}

interface MetadataRecord {
  readonly version: Version;
  readonly deletion: Version | null;
  /** null if the record is a deletion. */
  readonly value: Buffer | null;
}

function decodeMetadataRow(row: RowReader): MetadataRecord {
  const version = (): Version => ({ counter: row.next(), brokerGroup: row.text() });
  row.list(2);
  row.text();
  return {
    version: version(),
    deletion: row.next() === 1 ? version() : null,
    value: row.next() === 1 ? row.bytes() : null,
  };
}

function isNewer(a: Version, b: Version | null): boolean {
  if (b === null) return true;
  return a.counter === b.counter ? a.brokerGroup > b.brokerGroup : a.counter > b.counter;
}

function decodeTopicGroups(value: RowReader): string[] {
  value.text();
  value.list(3);
  return Array.from({ length: value.count() }, () => value.text());
}

function decodeQueueRow(row: RowReader): QueueRow {
  const [endOffset = 0, , , startOffset = 0] = row.list(4);
  return { startOffset, endOffset };
}

/** While concurrent deliveries are in flight, no retry counts as consumed. */
function decodeConsumedOffset(row: RowReader): number {
  const [isOrdered, , offset = 0, leases] = row.list(4);
  return isOrdered === 1 || leases === 0 ? offset : 0;
}
