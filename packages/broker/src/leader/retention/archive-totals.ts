import { eachInSteps, type Steps } from '@raftmq/base';
import {
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type ArchiveReader,
} from '@raftmq/broker-store';
import { isArchiveUnavailable } from '../../state/combined-log.js';
import { type Tables } from '../../state/tables/tables.js';

/** The messages of one queue in adjacent files, or the commands about a topic. */
export interface QueueTotal {
  /** -1 for commands. */
  readonly queueId: number;
  readonly fromOffset: number;
  endOffset: number;
  /** Before compression. */
  sizeBytes: number;
  /** On the disk of a replica, with its fraction of the index parts. */
  localBytes: number;
  s3Bytes: number;
}

/** What adjacent files have of the latest epoch of a topic. */
export interface TopicTotal {
  readonly epoch: number;
  /** By queue id. */
  readonly queues: Map<number, QueueTotal>;
}

/** Adjacent archive files. */
export interface FileGroup {
  readonly files: readonly ArchiveFileInfo[];
  /** By topic. null until all files could be read. */
  totals: ReadonlyMap<string, TopicTotal> | null;
}

const GROUP_FILES_MIN = 32;
/** Groups are larger if they would have more totals than this together, which take about 40 MiB. */
const TOTALS_MAX = 200_000;

/**
 * Sums the extents of groups of files. A group is read once, and again only after one of its files was
 * replaced or uploaded.
 */
export class ArchiveTotals {
  readonly #tables: Pick<Tables, 'archive' | 'topics'>;
  readonly #archive: Pick<ArchiveReader, 'extents'>;
  #catalog: ArchiveCatalog | null = null;
  #groups: readonly FileGroup[] = [];

  constructor(tables: Pick<Tables, 'archive' | 'topics'>, archive: Pick<ArchiveReader, 'extents'>) {
    this.#tables = tables;
    this.#archive = archive;
  }

  /** The files of the current catalog, in order. */
  groups(): readonly FileGroup[] {
    const { catalog } = this.#tables.archive;
    if (catalog === this.#catalog) return this.#groups;
    let queues = 0;
    for (const topic of this.#tables.topics.values()) queues += topic.queues.length + 1;
    const countMax = Math.max(GROUP_FILES_MIN, (catalog.files.length * queues) / TOTALS_MAX);
    this.#catalog = catalog;
    return (this.#groups = regroup(catalog.files, this.#groups, countMax));
  }

  /** By topic. A file that this replica cannot read counts as empty. */
  *totalsOf(group: FileGroup): Steps<ReadonlyMap<string, TopicTotal>> {
    if (group.totals !== null) return group.totals;
    const totals = new Map<string, TopicTotal>();
    let isComplete = true;
    for (const file of group.files) {
      yield;
      if (!(yield* this.#add(totals, file))) isComplete = false;
    }
    if (isComplete) group.totals = totals;
    return totals;
  }

  /** @returns whether the file could be read */
  *#add(totals: Map<string, TopicTotal>, file: ArchiveFileInfo): Steps<boolean> {
    const s3Fraction = Number(file.location !== '');
    const localFraction = 1 - s3Fraction + file.index.sizeBytes / (file.data.sizeBytes || 1);
    try {
      const extents = this.#archive.extents(file.name);
      yield* eachInSteps(extents ?? [], (extent) => {
        const { topic, topicEpoch: epoch, queueId, fromOffset, storedBytes } = extent;
        if (totals.get(topic)?.epoch !== epoch) totals.set(topic, { epoch, queues: new Map() });
        const { queues } = totals.get(topic)!;
        let total = queues.get(queueId);
        if (total === undefined) {
          total = { queueId, fromOffset, endOffset: 0, sizeBytes: 0, localBytes: 0, s3Bytes: 0 };
          queues.set(queueId, total);
        }
        total.endOffset = fromOffset + extent.count;
        total.sizeBytes += extent.sizeBytes;
        total.localBytes += storedBytes * localFraction;
        total.s3Bytes += storedBytes * s3Fraction;
      });
      return extents !== null;
    } catch (error) {
      if (isArchiveUnavailable(error)) return false;
      throw error;
    }
  }
}

/** Keeps the groups whose files are unchanged. A group that is less than half full takes new files. */
function regroup(
  files: readonly ArchiveFileInfo[],
  before: readonly FileGroup[],
  countMax: number,
): FileGroup[] {
  const byFirst = new Map(before.map((group) => [group.files[0], group]));
  const unchangedAt = (at: number): FileGroup | null => {
    const group = byFirst.get(files[at]);
    return group?.files.every((file, i) => file === files[at + i]) === true ? group : null;
  };
  const keptCount = (at: number): number => {
    const count = unchangedAt(at)?.files.length ?? 0;
    return count * 2 >= countMax ? count : 0;
  };
  const groups: FileGroup[] = [];
  for (let from = 0, end; from < files.length; from = end) {
    end = from + keptCount(from);
    if (end === from) while (++end < files.length && end - from < countMax && keptCount(end) === 0);
    const known = unchangedAt(from);
    groups.push(
      known?.files.length === end - from ? known : { files: files.slice(from, end), totals: null },
    );
  }
  return groups;
}
