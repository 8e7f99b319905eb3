/*
 * The storage fault model for log files: flipped bits, zeroed, misdirected and unreadable pages, and
 * truncated and missing segments, on any number of nodes, running or not. The index files of segments
 * are derived data, and need no copy.
 *
 * Invariant of the faults: every entry that they touch keeps an intact copy on another node. The
 * group must then lose nothing, and repair every log (R39, R40).
 */
import { crc32, readInt64, type Prng } from '@raftmq/base';
import {
  canRecoverLog,
  ENTRY_HEADER_SIZE_BYTES,
  entryEnd,
  type DamagedRange,
  type Entry,
} from '@raftmq/raft';
import { type SimInode } from '../sim-inode.js';
import { type World } from '../world.js';
import { SCRUB_BYTES, type SimNode } from './node.js';
import { type Scenario } from './scenario.js';

const PAGE_BYTES = 4096;
const HEAD_BYTES = 3 * PAGE_BYTES;
const MARK_CHECKSUM_AT = 32;

interface SegmentFile {
  readonly path: string;
  readonly inode: SimInode;
  /** The position of its first entry. */
  readonly start: number;
}

/** A fault that has been drawn, and the bytes of its file that it would destroy. */
interface Fault {
  readonly name: string;
  readonly fromOffset: number;
  readonly endOffset: number;
  readonly inject: () => void;
}

/** Damages the logs of a group. */
export class LogDamage {
  readonly #world: World;
  readonly #random: Prng;
  readonly #nodes: readonly SimNode[];
  /** A repair replaces the file. Null stands for a removed file. */
  readonly #damagedIndexes = new Map<string, SimInode | null>();

  constructor(world: World, random: Prng, nodes: readonly SimNode[]) {
    this.#world = world;
    this.#random = random;
    this.#nodes = nodes;
  }

  /** Damages a random part of the node's log, unless that would destroy the last copy of an entry. */
  anywhere(node: SimNode, mayDamageHead: boolean): void {
    const files = segmentsOf(node);
    const entries = node.heldEntries();
    if (entries.length === 0 || files.length === 0) return;
    if (mayDamageHead && this.#random.withProbability(0.15)) return this.#head(node, files);
    // Recent entries are the ones that elections and replication depend on.
    const recent = this.#random.withProbability(0.5) ? entries.slice(-8) : entries;
    const entry = this.#random.pick(recent);
    this.#damage(node, entry, (file) => this.#draw(node, file, entry));
  }

  /**
   * Damages the index file of a finished segment, and the headers of up to three consecutive entries
   * in it. Nothing on the node then has the positions of those entries.
   */
  indexAndHeader(node: SimNode): void {
    const { directory } = node.disk;
    const files = segmentsOf(node);
    const indexed = files
      .slice(0, -1)
      .filter(({ path }) => directory.inode(`${path}.idx`) !== null);
    if (indexed.length === 0) return;
    const file = this.#random.pick(indexed);
    const end = files[files.indexOf(file) + 1]!.start;
    const entries = node
      .heldEntries()
      .filter(({ position }) => file.start <= position && position < end);
    if (entries.length === 0) return;
    this.#index(node, `${file.path}.idx`);
    const from = this.#random.integer(0, entries.length - 1);
    for (const entry of entries.slice(from, from + this.#random.integer(1, 3)))
      this.#damage(node, entry, () => this.#flip(file, entry, ENTRY_HEADER_SIZE_BYTES));
  }

  /** Flips a bit in the last entry of a node that has just crashed. */
  lastEntry(node: SimNode): void {
    const entry = node.heldEntries().at(-1);
    if (entry !== undefined) this.#damage(node, entry, (file) => this.#flip(file, entry));
  }

  /**
   * Flips a bit in an entry that only this node has, and that a later batch has marked as durable.
   * @returns whether the node has such an entry
   */
  soleCopy(node: SimNode): boolean {
    const others = this.#nodes.filter((other) => other !== node);
    const file = segmentsOf(node).at(-1)!;
    const entry = node
      .heldEntries()
      .find((one) => others.every(({ chain }) => chain.at(one.index) !== node.chain.at(one.index)));
    if (entry === undefined || entry.position < file.start) return false;
    if (entryEnd(entry) > (marksOf(file)[0] ?? 0)) return false;
    this.#inject(node, this.#flip(file, entry), entry.index);
    return true;
  }

  /** Whether the node's disk has every entry of its log, apart from those in these ranges. */
  isIntact(node: SimNode, known: readonly DamagedRange[] = []): boolean {
    const isKnown = ({ index }: Entry): boolean =>
      known.some(({ fromIndex, throughIndex }) => fromIndex <= index && index <= throughIndex);
    return node
      .heldEntries()
      .every(
        (entry) => !node.mayBeDamaged(entry.index) || node.durable.holds(entry) || isKnown(entry),
      );
  }

  /** The scrub must find the remaining damage, and every log must get its original bytes back. */
  async expectRepairs({ core, livenessMs }: Scenario): Promise<void> {
    const world = this.#world;
    // No repair is due for what retention has deleted on the other nodes.
    const firstIndex = Math.max(...this.#nodes.map(({ log }) => log?.firstIndex ?? 0));
    const firstPosition = Math.max(...this.#nodes.map(({ log }) => log?.firstPosition ?? 0));
    // After a failed sync, the page cache hides damage from the scrub until it drops the page.
    const isUnrepaired = (node: SimNode, entry: Entry): boolean =>
      entry.index >= firstIndex &&
      node.mayBeDamaged(entry.index) &&
      !node.durable.holds(entry, true);
    const damaged = (): SimNode | undefined =>
      this.#nodes.find(
        (node) =>
          node.heldEntries().some((entry) => isUnrepaired(node, entry)) ||
          this.#hasDamagedIndex(node, firstPosition),
      );
    const logBytes = Math.max(...this.#nodes.map(({ log }) => log?.durablePosition ?? 0));
    const twoPassesMs = (logBytes / SCRUB_BYTES) * core.minElectionTimeoutMs!;
    for (const deadlineMs = world.nowMs + twoPassesMs + livenessMs; damaged() !== undefined;) {
      if (world.nowMs > deadlineMs)
        world.violate('logs-repaired', `the log of n${damaged()!.id} stays damaged`);
      const untilMs = world.nowMs + core.minElectionTimeoutMs!;
      await world.run(() => world.nowMs >= untilMs);
    }
  }

  #hasDamagedIndex(node: SimNode, fromPosition: number): boolean {
    return segmentsOf(node)
      .slice(0, -1)
      .filter(({ start }) => start >= fromPosition)
      .map(({ path }) => `${path}.idx`)
      .some((path) => this.#damagedIndexes.get(path) === node.disk.directory.inode(path));
  }

  #damage(node: SimNode, entry: Entry, faultIn: (file: SegmentFile) => Fault): void {
    const files = segmentsOf(node);
    const file = files.findLast(({ start }) => start <= entry.position);
    if (file === undefined || !node.keeps(entry) || !files.every(hasIntactHead)) return;
    const fault = faultIn(file);
    const from = file.start + Math.max(0, fault.fromOffset - HEAD_BYTES);
    let end = file.start + fault.endOffset - HEAD_BYTES;
    // Recovery cannot tell damage in the last batch from a torn write, and truncates the log there.
    // A power loss can take a segment that is being created.
    const isLast = files.every(
      ({ start, path }) => start <= file.start || node.disk.directory.durableInode(path) === null,
    );
    const reachesTail = isLast && end >= marksOf(file)[0]!;
    if (reachesTail) end = Infinity;
    const lost = node.heldEntries().filter((one) => entryEnd(one) > from && one.position < end);
    const hasCopy = (one: Entry): boolean =>
      this.#nodes.some((other) => other !== node && other.takesPart && other.keeps(one));
    const knowsPeers = this.#nodes.length === 1 || knowsPeersWithout(node, lost);
    if (!knowsPeers || !node.allowLogLoss(lost, hasCopy)) return;
    if (reachesTail) node.mayTruncateFrom(lost[0]?.index ?? entry.index);
    for (const one of lost) node.durable.beforeDamage(one);
    this.#inject(node, fault, lost.at(-1)?.index ?? entry.index);
  }

  #draw(node: SimNode, file: SegmentFile, entry: Entry): Fault {
    const files = segmentsOf(node);
    const random = this.#random;
    const { path, inode } = file;
    const at = this.#offsetIn(file, entry);
    const pageAt = at - (at % PAGE_BYTES);
    const page = (name: string, inject: () => void): Fault => ({
      name: `${name} page at ${pageAt} of ${path}`,
      fromOffset: pageAt,
      endOffset: Math.min(pageAt + PAGE_BYTES, inode.sizeBytes),
      inject,
    });
    const rest = (name: string, fromOffset: number, inject: () => void): Fault => ({
      name: `${path} ${name}`,
      fromOffset,
      endOffset: inode.sizeBytes,
      inject: () => {
        node.kill();
        inject();
      },
    });
    switch (
      random.pick(['flip', 'flip', 'flip', 'zero', 'misdirect', 'error', 'cut', 'remove'] as const)
    ) {
      case 'flip':
        return this.#flip(file, entry);
      case 'zero':
        return page('zeroed', () => inode.corrupt(Buffer.alloc(PAGE_BYTES), pageAt));
      case 'misdirect': {
        const source = random.pick(files).inode;
        const sourceAt = PAGE_BYTES * random.integer(0, Math.floor(source.sizeBytes / PAGE_BYTES));
        return page('misdirected', () => inode.corrupt(source.read(sourceAt, PAGE_BYTES), pageAt));
      }
      case 'error':
        return page('unreadable', () => inode.makeUnreadable(pageAt));
      case 'cut':
        return rest(`truncated to ${at} bytes`, at, () => inode.cutOff(at));
      case 'remove':
        // Nothing but the first segment says where the log begins. Earlier ones are being deleted.
        if (path === files[0]!.path || file.start <= (node.log?.firstPosition ?? 0))
          return this.#flip(file, entry);
        return rest('removed', 0, () => {
          node.disk.directory.unlink(path);
          node.disk.directory.syncAll();
        });
    }
  }

  /** @param withinBytes how much of the entry the fault may hit */
  #flip(file: SegmentFile, entry: Entry, withinBytes?: number): Fault {
    const at = this.#offsetIn(file, entry, withinBytes);
    const flipped = Buffer.of(file.inode.read(at, 1)[0]! ^ (1 << this.#random.integer(0, 7)));
    const inject = (): void => file.inode.corrupt(flipped, at);
    const name = `flipped bit in entry ${entry.index}, at ${at} of ${file.path}`;
    return { name, fromOffset: at, endOffset: at + 1, inject };
  }

  #offsetIn(
    { start }: SegmentFile,
    { position, frame }: Entry,
    withinBytes = frame.length,
  ): number {
    return HEAD_BYTES + position - start + this.#random.integer(0, withinBytes - 1);
  }

  #index({ id, disk }: SimNode, path: string): void {
    const inode = disk.directory.inode(path)!;
    const fault = this.#random.pick(['zeroed', 'unreadable', 'removed'] as const);
    this.#world.note(id, `damage: ${path} ${fault}`);
    if (fault === 'zeroed') inode.corrupt(Buffer.alloc(inode.sizeBytes), 0);
    else if (fault === 'unreadable') inode.makeUnreadable(inode.sizeBytes - 1);
    else disk.directory.setDurably(path, null);
    this.#damagedIndexes.set(path, disk.directory.inode(path));
  }

  /** Zeroes the header or a mark of a segment. The rest of the log must be intact to rebuild it. */
  #head(node: SimNode, files: readonly SegmentFile[]): void {
    if (!files.every(hasIntactHead) || !this.isIntact(node) || node.log?.isIncomplete !== false)
      return;
    const { path, inode } = this.#random.pick(files);
    const at = PAGE_BYTES * this.#random.integer(0, 2);
    this.#world.note(node.id, `damage: zeroed page at ${at} of ${path}`);
    inode.corrupt(Buffer.alloc(PAGE_BYTES), at);
  }

  #inject(node: SimNode, { name, inject }: Fault, throughIndex: number): void {
    this.#world.note(node.id, `damage: ${name}`);
    node.damagedThrough(throughIndex);
    inject();
  }
}

/** A node without configured peers finds them in its last membership entry. */
function knowsPeersWithout({ id, nodeConfig, log }: SimNode, lost: readonly Entry[]): boolean {
  if (nodeConfig.voters.length > 1) return true;
  if (log === null || log.isIncomplete || log.membership === null) return false;
  const { members, index } = log.membership;
  return canRecoverLog(id, members, true) && lost.every((entry) => entry.index !== index);
}

function segmentsOf(node: SimNode): SegmentFile[] {
  return [...node.disk.directory.files()]
    .filter(([path]) => /^\/n\d+\/commitlog\/\d+$/.test(path))
    .map(([path, inode]) => ({ path, inode, start: Number(path.slice(-20)) }))
    .sort((a, b) => a.start - b.start);
}

/** Returns the durable end of each valid mark, the lowest first. */
function marksOf({ inode }: SegmentFile): number[] {
  return [1, 2]
    .map((page) => inode.read(page * PAGE_BYTES, MARK_CHECKSUM_AT + 4))
    .filter(
      (mark) =>
        mark.length > MARK_CHECKSUM_AT &&
        mark.readUInt32BE(MARK_CHECKSUM_AT) === crc32(mark.subarray(0, MARK_CHECKSUM_AT)),
    )
    .map((mark) => readInt64(mark, 16))
    .sort((a, b) => a - b);
}

function hasIntactHead(file: SegmentFile): boolean {
  return file.inode.read(0, 4).toString('latin1') === 'RMQS' && marksOf(file).length === 2;
}
