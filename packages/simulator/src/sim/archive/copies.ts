/*
 * G21's rule, which limits the faults and binds the product: each archived record and each live
 * message has an intact copy in some log, or in a block of an archive file on a disk or in the bucket.
 * Index parts are derived data, and need no copy. But if a block of a listed file has no intact copy,
 * something must still say which records it had: its header, the index part, or the logs and older
 * files of the whole range of the file. Otherwise no replica could tell a repair from a loss.
 */
import { type ArchivePart, type PositionRange } from '@raftmq/broker-store';
import { type Entry } from '@raftmq/raft';
import { type BrokerNode } from '../broker/client-network.js';
import { type SimInode } from '../sim-inode.js';
import {
  describeMessage,
  partPath,
  type ArchiveChecker,
  type CommittedRecord,
} from './archive-checker.js';
import { type SimBucket } from './sim-bucket.js';
import { type Block, type WrittenFile } from './written-file.js';

/** One part of a file on a disk, or in the bucket. */
export interface StoredPart {
  readonly file: WrittenFile;
  readonly part: ArchivePart;
  /** Null for the bucket. */
  readonly node: BrokerNode | null;
  readonly path: string;
}

/** What to leave out of the count: all data of a node, or only some entries of its log. */
interface Without {
  readonly node: BrokerNode;
  readonly entries?: readonly Entry[];
}

/** The logs and the files that count as copies. */
interface Sources {
  readonly isInLogOf: (node: BrokerNode, entry: Entry) => boolean;
  readonly counts: (file: WrittenFile) => boolean;
}

export class Copies {
  readonly #checker: ArchiveChecker;
  readonly #bucket: SimBucket;
  readonly #nodes: () => readonly BrokerNode[];

  constructor(checker: ArchiveChecker, bucket: SimBucket, nodes: () => readonly BrokerNode[]) {
    this.#checker = checker;
    this.#bucket = bucket;
    this.#nodes = nodes;
  }

  /** Where the part can be. An object counts only while it is listed, and an old master never. */
  placesOf(file: WrittenFile, part: ArchivePart): StoredPart[] {
    const { name } = file.info;
    const location = this.#checker.listed.get(name)?.location ?? '';
    const places: StoredPart[] = this.#nodes()
      .filter(({ isReplaced }) => !isReplaced)
      .map((node) => ({ file, part, node, path: partPath(node, name, part) }));
    return location === ''
      ? places
      : [...places, { file, part, node: null, path: `${location}.${part}` }];
  }

  /** Null if the part is missing, or is being deleted. */
  inodeOf({ node, path }: StoredPart): SimInode | null {
    if (node === null) return this.#bucket.objects.get(path) ?? null;
    return node.disk.isRemoving(path) ? null : node.disk.directory.inode(path);
  }

  /** Replaces a part as a faulty file system does; null removes it. */
  put({ node, path }: StoredPart, inode: SimInode | null): void {
    if (node !== null) node.disk.directory.setDurably(path, inode);
    else if (inode === null) this.#bucket.objects.delete(path);
    else this.#bucket.objects.set(path, inode);
  }

  isIntact(place: StoredPart, at = 0, end = place.file.bytes[place.part].length): boolean {
    const { node, path, file, part } = place;
    const inode = this.inodeOf(place);
    return (
      inode !== null &&
      (node === null || node.disk.directory.durableInode(path) !== null) &&
      inode.isReadable(at, end - at) &&
      inode.holdsDurably(at, file.bytes[part].subarray(at, end))
    );
  }

  /** A live message or an archived command that has no intact copy. */
  findLost(): CommittedRecord | undefined {
    const live = this.#checker.needed().filter((record) => !this.#checker.isDeleted(record));
    return this.#findLost(live, {
      isInLogOf: (node, entry) => node.holds(entry) || this.#isBeingWritten(node, entry),
      counts: () => true,
    });
  }

  /** A promoted slave keeps the entries that it has received, and syncs them before it is writable. */
  #isBeingWritten({ log, isReplaced }: BrokerNode, { index, term, position }: Entry): boolean {
    if (log === null || isReplaced || !this.#nodes().some((node) => node.isReplaced)) return false;
    return position >= log.durablePosition && index <= log.lastIndex && log.termAt(index) === term;
  }

  /** Whether each record has a copy on which a fault can rely. */
  areEnough(without?: Without): boolean {
    const reliable: Sources = {
      isInLogOf: (node, entry) => node.keeps(entry),
      // A replica may be about to delete a file that was never listed.
      counts: (file) => file.listedAt < Infinity,
    };
    return this.#findLost(this.#checker.needed(), reliable, without) === undefined;
  }

  #findLost(
    needed: readonly CommittedRecord[],
    { isInLogOf, counts }: Sources,
    without?: Without,
  ): CommittedRecord | undefined {
    const isLeftOut = (node: BrokerNode | null, entry?: Entry): boolean =>
      node === without?.node &&
      (without.entries?.some(({ index }) => index === entry?.index) ?? true);
    const isStored = (file: WrittenFile, part: ArchivePart, at?: number, end?: number): boolean =>
      counts(file) &&
      this.placesOf(file, part).some(
        (place) => !isLeftOut(place.node) && this.isIntact(place, at, end),
      );
    const isInFile = memoized(({ file, at, end }: Block) => isStored(file, 'data', at, end));
    const isInLog = memoized((entry: Entry) =>
      this.#nodes().some((node) => !isLeftOut(node, entry) && isInLogOf(node, entry)),
    );
    const isCovered = memoized(({ info }: WrittenFile) => {
      const older = this.#checker
        .files()
        .filter((file) => covers(info, file.info.fromPosition) && isStored(file, 'data'));
      return this.#checker.entries
        .filter(({ position }) => covers(info, position))
        .every(
          (entry) => older.some((file) => covers(file.info, entry.position)) || isInLog(entry),
        );
    });
    const isUnknown = memoized((block: Block) => {
      const { file, headerAt, headerEnd } = block;
      return (
        this.#checker.listed.has(file.info.name) &&
        !isInFile(block) &&
        !isStored(file, 'data', headerAt, headerEnd) &&
        !isStored(file, 'index') &&
        !isCovered(file)
      );
    });
    return needed.find(
      ({ blocks, entry }) =>
        (!blocks.findLast(isInFile) && !isInLog(entry)) || blocks.some(isUnknown),
    );
  }
}

export function covers({ fromPosition, endPosition }: PositionRange, position: number): boolean {
  return fromPosition <= position && position < endPosition;
}

export function describeRecord(record: CommittedRecord): string {
  const { logged, position } = record;
  return logged === null ? `the command at position ${position}` : describeMessage({ logged });
}

function memoized<K>(compute: (key: K) => boolean): (key: K) => boolean {
  const known = new Map<K, boolean>();
  return (key) => known.get(key) ?? known.set(key, compute(key)).get(key)!;
}
