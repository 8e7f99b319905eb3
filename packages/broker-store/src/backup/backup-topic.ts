import {
  groupOfGroupTopic,
  propertyName,
  retryTopic,
  storedProperty,
  storedQueueId,
  storedQueueOffset,
  storedTopic,
  ClockCorrections,
  type TopicAttributes,
  topicAttributes,
} from '@raftmq/protocol';
import { isTombstone, type Entry } from '@raftmq/raft';
import { type ArchivedQueue } from '../archive/ports.js';
import { scanInSteps } from '../commitlog/scan.js';
import { readBlocks } from '../install/snapshot-file.js';
import {
  COLD_ROWS,
  endingDeletion,
  isDecodable,
  lastDeletionOf,
  METADATA,
  type MetadataRecord,
  type MetadataValue,
  openRow,
  queueIdOf,
  readDeliveryHead,
  ROWS,
  type StoredTopic,
  timerOfKey,
} from '../schema/index.js';
import { COLD_PREFIX, ROW_PREFIX } from '../state-store/kv-state-store.js';
import { AcceptedLosses } from './accepted-losses.js';
import { archivedRecords } from './archived-records.js';
import { type BackupStore } from './backup-store.js';
import { type BackupSegment } from './check-backup.js';
import {
  backupBytesOf,
  damaged,
  decoded,
  openPart,
  stateFileOf,
  type ArchiveCopy,
  type BackupManifest,
} from './manifest.js';
import { type Records } from './position-merge.js';
import {
  isMessageOf,
  messagesOf,
  type QueueRow,
  type TopicRow,
  type TopicSource,
  type Unfinished,
} from './topic-source.js';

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
  readonly #topics = new Map<string, StoredTopic>();
  readonly #queues = new Map<string, Map<number, QueueRow>>();
  /** By `retry topic/queue id`: the offset below which the group has consumed every retry. */
  readonly #consumed = new Map<string, number>();
  readonly #brokerGroups = new Set<string>();
  readonly #leftGroups = new Set<string>();
  /** The metadata records of the topic itself, by key. */
  readonly #records = new Map<string, MetadataRecord>();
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
    for await (const block of topic.#rows(ROW_PREFIX))
      decoded(topic.#stateFile, () => block.forEach(({ key, value }) => topic.#load(key, value)));
    if (!topic.#topics.has(name)) return null;
    // An invalid message must not leave a topic that is half restored.
    for await (const _ of topic.stored(progress));
    for await (const _ of topic.delayed());
    return topic;
  }

  get row(): TopicRow {
    const { epoch, config, queueChanges } = this.#topics.get(this.#name)!;
    const { type, queues, permission } = config;
    const before = queueChanges.list.map(({ ends }) => ends.length);
    const kept = queueChanges.list.map((change) => change.kept);
    const queueCounts = [...new Set([...before, ...kept, queues])];
    return { epoch, type, queues, permission, queueCounts };
  }

  get attributes(): TopicAttributes {
    return topicAttributes.pick({
      ...this.#topics.get(this.#name)!.config,
      ...this.#current('retention'),
      ...this.#current('options/topic'),
    });
  }

  get brokerGroups(): readonly string[] {
    const listed = this.#current('topic')?.brokerGroups;
    const isListed = (name: string): boolean => listed?.includes(name) !== false;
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
    for await (const block of this.#rows(COLD_PREFIX, COLD_ROWS.prefix('timer')))
      yield block
        .filter(
          ({ value }) => isMessageOf(value, this.#stateFile, isOwn) && this.#isLiveTimer(value),
        )
        .map(({ key, value }) => ({ dueMs: this.#dueMsOf(key), record: value }));
  }

  #dueMsOf(key: string): number {
    const { dueMs } = timerOfKey(key);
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
    for await (const block of this.#rows(COLD_PREFIX, COLD_ROWS.prefix('half')))
      openTransactions += block.filter(({ value }) => storedTopic(value) === this.#name).length;
    for await (const block of this.#rows(COLD_PREFIX, COLD_ROWS.prefix('timer')))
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

  #load(key: string, bytes: Buffer): void {
    const row = ROWS.parse(key);
    const isWanted = (topic: string): boolean =>
      topic === this.#name || groupOfGroupTopic(topic) !== null;
    if (row?.kind === 'shared/clock') this.clockCorrections = ROWS.decode(row.kind, bytes);
    else if (row?.kind === 'metadata') this.#loadRecord(ROWS.decode(row.kind, bytes, key).record);
    else if (row?.kind === 'topic' && isWanted(row.path[0]))
      this.#topics.set(row.path[0], ROWS.decode(row.kind, bytes, key));
    else if (row?.kind === 'queue' && isWanted(row.path[0])) {
      const [topic, queueId] = row.path;
      const queues = this.#queues.get(topic) ?? new Map<number, QueueRow>();
      this.#queues.set(topic, queues.set(queueIdOf(queueId), ROWS.decode(row.kind, bytes, key)));
    } else if (row?.kind === 'delivery' && row.path[1] === retryTopic(row.path[0])) {
      // While concurrent deliveries are in flight, no retry counts as consumed.
      const { offset, leaseCount } = readDeliveryHead(openRow(bytes, key));
      this.#consumed.set(`${row.path[1]}/${row.path[2]}`, leaseCount === 0 ? offset : 0);
    }
  }

  #loadRecord(record: MetadataRecord): void {
    const { key, value } = record;
    const { kind, path: [name = ''] = [] } = METADATA.parse(key) ?? {};
    if (kind === undefined) return;
    if (name === this.#name) {
      if (value !== null && !isDecodable(key, value)) throw new Error(`record ${key} is invalid`);
      this.#records.set(key, record);
    }
    this.wasReassigned ||= kind === 'fences' && name === this.#name;
    if (value === null) return;
    if (kind === 'broker') this.#brokerGroups.add(name);
    if (kind === 'broker-state' && METADATA.decode(kind, value) === 'left')
      this.#leftGroups.add(name);
  }

  /** The value of one of the topic's records, unless it is that of a deleted topic with this name. */
  #current<Kind extends 'topic' | 'retention' | 'options/topic'>(
    kind: Kind,
  ): MetadataValue<Kind> | null {
    const record = this.#records.get(METADATA.prefix(kind) + this.#name);
    if (record === undefined || record.value === null) return null;
    const deletion = endingDeletion(record, (key) => lastDeletionOf(this.#records.get(key)));
    return deletion === null ? METADATA.decode(kind, record.value) : null;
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

  /** The rows of one key space whose keys start with `prefix`. */
  async *#rows(
    space: string,
    prefix = '',
  ): AsyncGenerator<readonly { key: string; value: Buffer }[], void> {
    const file = await openPart(this.#store, this.#stateFile);
    try {
      for await (const block of readBlocks(file))
        if (block.kind === 'rows')
          yield block.rows
            .map(({ key, value }) => ({ key: key.toString(), value }))
            .filter(({ key }) => key.startsWith(space + prefix))
            .map(({ key, value }) => ({ key: key.slice(space.length), value }));
    } finally {
      await file.close();
    }
  }
}
