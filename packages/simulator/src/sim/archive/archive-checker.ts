/*
 * The invariants of the archive. The checker derives the catalog from the committed log, and what a
 * replica holds from the bytes on its disk, so it does not depend on what the replica believes.
 */
import { crc32, isMqError } from '@raftmq/base';
import {
  hasRecords,
  type ArchiveFileInfo,
  type ArchiveJob,
  type ArchivePart,
} from '@raftmq/broker-store';
import { decodeCommand, isCommandMagic, type Command } from '@raftmq/broker/internal';
import { isStoredMessage, storedMessageId } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { type LogOracle } from '../../model/log-oracle.js';
import { type LoggedMessage } from '../../model/logged-message.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type SimInode } from '../sim-inode.js';
import { type World } from '../world.js';
import { InstallComesFirst } from './install-comes-first.js';
import { blocksOf, type Block, type WrittenFile } from './written-file.js';

export const PARTS: readonly ArchivePart[] = ['data', 'index'];

type ReplaceFiles = Extract<Command, { kind: 'replace-files' }>;

/** A message or a command of the committed log. */
export interface CommittedRecord {
  /** Null for a command. */
  readonly logged: LoggedMessage | null;
  readonly entry: Entry;
  readonly position: number;
  /** Its place in each file that has it. */
  readonly blocks: Block[];
}

export interface CommittedMessage extends CommittedRecord {
  readonly logged: LoggedMessage;
  readonly record: Buffer;
  /** The files that must have it. */
  readonly files: WrittenFile[];
}

export function partPath(node: BrokerNode, name: string, part: ArchivePart): string {
  return `/n${node.id}/archive/${name}.${part}`;
}

export function describeMessage({ logged }: Pick<CommittedMessage, 'logged'>): string {
  const { messageId, topic, queueId, queueOffset, position } = logged;
  return `${messageId} (offset ${queueOffset} of ${topic}/${queueId}, position ${position})`;
}

export class ArchiveChecker {
  messages: CommittedMessage[] = [];
  /** The committed log. */
  readonly entries: Entry[] = [];
  /** The committed catalog, by name. */
  readonly listed = new Map<string, ArchiveFileInfo>();
  /** The commands that changed the catalog. */
  changes: { readonly index: number; readonly command: ReplaceFiles }[] = [];
  /** The topics that an operator has asked to purge. */
  readonly purged = new Set<string>();
  /** By damaged object: the entry from which on every replica must report it. */
  readonly foundAt = new Map<string, number>();
  /** By location: the entry that announced its upload; Infinity if a promotion has lost that entry. */
  readonly trackedAt = new Map<string, number>();
  readonly installs: InstallComesFirst;
  readonly #world: World;
  readonly #oracle: LogOracle;
  readonly #objects: ReadonlyMap<string, SimInode>;
  /** By position. */
  readonly #records = new Map<number, CommittedRecord>();
  readonly #files = new Map<string, WrittenFile>();
  /** The last committed entry when a node last lost its disk. */
  readonly #wipedAt = new Map<BrokerNode, number>();
  readonly #nodes: () => readonly BrokerNode[];
  /** By log: see {@link discardBegins}. */
  readonly #othersFirstIndex = new WeakMap<object, number>();
  #endPosition = 0;

  constructor(
    world: World,
    oracle: LogOracle,
    objects: ReadonlyMap<string, SimInode>,
    nodes: () => readonly BrokerNode[],
  ) {
    this.#nodes = nodes;
    this.#world = world;
    this.#oracle = oracle;
    this.#objects = objects;
    this.installs = new InstallComesFirst(world, () => this.changes.at(-1)?.index ?? 0);
  }

  /** The messages that exist after an entry; by default, after the last committed entry. */
  live(index = this.#oracle.lastIndex): CommittedMessage[] {
    return this.messages.filter(
      ({ logged }) => logged.index <= index && index < this.#oracle.deletedAt(logged),
    );
  }

  /** The live messages, and all other records of the listed files. */
  needed(): CommittedRecord[] {
    return [...this.#records.values()].filter(
      ({ logged, blocks }) =>
        (logged !== null && this.#oracle.deletedAt(logged) === Infinity) ||
        blocks.some(({ file }) => this.listed.has(file.info.name)),
    );
  }

  /** Whether retention has deleted a message. A job may leave it out. */
  isDeleted({ logged }: CommittedRecord): boolean {
    return logged !== null && this.#oracle.deletedAt(logged) !== Infinity;
  }

  /** Every file that a job has written. */
  files(): WrittenFile[] {
    return [...this.#files.values()];
  }

  file(name: string): WrittenFile {
    return this.#files.get(name)!;
  }

  /** Whether the committed catalog covers the entry. */
  isArchived({ position }: Entry): boolean {
    return position < this.#endPosition;
  }

  /** A promotion has lost the entries after `index`. */
  lostBehind(index: number): void {
    this.entries.length = index;
    this.messages = this.messages.filter(({ entry }) => entry.index <= index);
    for (const [position, { entry }] of this.#records)
      if (entry.index > index) this.#records.delete(position);
    for (const file of this.#files.values()) {
      if (file.listedAt > index) file.listedAt = Infinity;
      if (file.locatedAt > index) file.locatedAt = Infinity;
    }
    this.changes = this.changes.filter((change) => change.index <= index);
    for (const [path, at] of this.foundAt) if (at > index) this.foundAt.delete(path);
    for (const [location, at] of this.trackedAt)
      if (at > index) this.trackedAt.set(location, Infinity);
    this.listed.clear();
    this.#endPosition = 0;
    for (const { command } of this.changes) this.#list(command);
  }

  /** Takes the next committed entry, after the oracle. */
  committed(given: Entry, results: readonly unknown[]): void {
    const entry = { ...given, frame: Buffer.from(given.frame) };
    this.entries.push(entry);
    if (entry.type !== entryType.records) return;
    const { frame } = entry;
    for (let i = 0, at = ENTRY_HEADER_SIZE_BYTES; i < entry.recordCount; i++) {
      const record = frame.subarray(at, at + frame.readUInt32BE(at));
      const position = entry.position + at;
      at += record.length;
      this.#records.set(position, { logged: null, entry, position, blocks: [] });
      if (isMqError(results[i])) continue;
      if (isStoredMessage(record, 0)) {
        const places = this.#oracle.places(storedMessageId(record)!);
        const logged = places.find((one) => one.position === position)!;
        const message = { logged, entry, position, record, files: [], blocks: [] };
        this.messages.push(message);
        this.#records.set(position, message);
      } else if (isCommandMagic(record.readUInt32BE(4))) {
        const command = decodeCommand(record, 0, record.length);
        if (command.kind === 'mark-object' && command.isDamaged)
          this.foundAt.set(`${command.location}.${command.part}`, entry.index);
        if (command.kind === 'track-objects') this.trackedAt.set(command.upload, entry.index);
        if (command.kind === 'replace-files') this.#replaced(entry, command);
      }
    }
  }

  /** Checks that a job depends only on entries that its replica cannot lose. */
  jobStarted(node: BrokerNode, job: ArchiveJob): void {
    const application = node.application!;
    // A replica that cannot lead copies its log by the state of its local snapshot.
    const durableIndex = node.role.writable ? application.durableIndex : application.snapshotIndex;
    for (const message of this.#within(job)) {
      const { logged } = message;
      const index = keeps(job, logged) ? logged.index : this.#oracle.deletedAt(logged);
      if (index <= durableIndex) continue;
      this.#world.report(
        index === Infinity ? 'keeps-live-messages' : 'checkpoint-comes-first',
        `what job ${job.name} does with ${describeMessage(message)} depends on entry ${index}, but the durable checkpoint of n${node.id} is at ${durableIndex}`,
      );
    }
  }

  jobEnded(writer: BrokerNode, job: ArchiveJob, info: ArchiveFileInfo): void {
    if (this.#files.has(info.name))
      this.#world.report('catalog-current', `the name ${info.name} is used for a second file`);
    const nodes = { damagedOn: new Set<BrokerNode>(), verifiedOn: new Set<BrokerNode>() };
    const bytesOf = (part: ArchivePart): Buffer =>
      writer.disk.writtenBytes(partPath(writer, info.name, part))!;
    const bytes = { data: bytesOf('data'), index: bytesOf('index') };
    const file = { info, writer, bytes, listedAt: Infinity, locatedAt: Infinity, ...nodes };
    this.#files.set(info.name, file);
    for (const [position, block] of blocksOf(file)) {
      if (position < info.fromPosition || position >= info.endPosition)
        this.#world.report('catalog-current', `${info.name} has the foreign position ${position}`);
      this.#records.get(position)?.blocks.push(block);
    }
    for (const { logged, files } of this.#within(job)) if (keeps(job, logged)) files.push(file);
  }

  /** Checks a copy that a rename has just given its final name. */
  checkFetched(node: BrokerNode, label: string): void {
    const [, name, suffix] = /([\w-]+)\.(\w+)\.tmp$/.exec(label)!;
    const { info } = this.#files.get(name!)!;
    const part = suffix as ArchivePart;
    if (isPart(node.disk.writtenBytes(partPath(node, info.name, part)), info, part)) return;
    this.#world.report('listed-file-stored', `n${node.id} stores a wrong copy of ${name}.${part}`);
  }

  /** The node begins to verify its data part of a file. */
  verificationBegins(node: BrokerNode, name: string): void {
    const file = this.#files.get(name);
    if (file !== undefined && this.hasPart(node, file.info, 'data')) file.verifiedOn.add(node);
  }

  /** The node begins to verify the copies of a log that it wants to discard. */
  discardBegins(node: BrokerNode): void {
    const others = this.#nodes().filter((other) => other !== node);
    const firstIndexes = others.map(({ log }) => log?.firstIndex ?? Infinity);
    this.#othersFirstIndex.set(node.log!, Math.min(...firstIndexes));
  }

  /** A fault destroys all files of a node. */
  wiped(node: BrokerNode): void {
    this.#wipedAt.set(node, this.#oracle.lastIndex);
    for (const file of this.#files.values())
      if (file.listedAt === Infinity) file.damagedOn.add(node);
  }

  /**
   * Runs a deletion, and checks that the node keeps every live message: both in the committed state,
   * and in the state to which a power loss would return the node.
   * @param awaitsSnapshot whether a snapshot will replace that state
   */
  checkDeletion(node: BrokerNode, what: string, effect: () => void, awaitsSnapshot = false): void {
    const { durableIndex = 0 } = node.application ?? {};
    // A replica that discards its damaged log for a snapshot never serves from its checkpoint again.
    const isDiscarding = durableIndex > (node.log?.lastIndex ?? 0);
    const views = [
      ['keeps-live-messages', this.#oracle.lastIndex],
      ['checkpoint-comes-first', isDiscarding || awaitsSnapshot ? 0 : durableIndex],
    ] as const;
    const held = views.map(([, index]) => this.live(index).filter(this.#heldBy(node, index)));
    effect();
    views.forEach(([invariant, index], i) => {
      const holds = this.#heldBy(node, index);
      const lost = held[i]!.find(
        (message) =>
          !holds(message) &&
          !message.files.some((file) => file.damagedOn.has(node)) &&
          !this.#isReplicatedAgain(node, message),
      );
      if (lost === undefined) return;
      this.#world.report(
        invariant,
        `with "${what}", n${node.id} loses its only copy of ${describeMessage(lost)}, as of entry ${index}`,
      );
    });
  }

  /** Also checks that a majority has the messages in files, apart from what faults have destroyed. */
  checkSegmentDeletion(node: BrokerNode, what: string, effect: () => void): void {
    const nodes = this.#nodes();
    const isInLog = ({ entry }: CommittedMessage): boolean => node.durable.holds(entry, true);
    const before = this.live().filter(isInLog);
    const awaitsSnapshot = this.installs.awaitsSnapshot(node);
    if (awaitsSnapshot) this.installs.requireCatalog(node);
    this.checkDeletion(node, what, effect, awaitsSnapshot);
    // A master is the only voter of its pair.
    if (nodes.length === 2) return;
    const counts = (one: BrokerNode, file: WrittenFile): boolean =>
      file.locatedAt < Infinity ||
      file.damagedOn.has(one) ||
      file.listedAt <= (this.#wipedAt.get(one) ?? 0) ||
      (file.listedAt < Infinity && PARTS.every((part) => this.hasPart(one, file.info, part)));
    for (const message of before.filter(
      (one) => !isInLog(one) && !this.#isReplicatedAgain(node, one),
    )) {
      const { length } = nodes.filter((one) => message.files.some((file) => counts(one, file)));
      if (length > nodes.length / 2) continue;
      return this.#world.report(
        'keeps-live-messages',
        `with "${what}", n${node.id} deletes ${describeMessage(message)}, which only ${length} of the replicas have in a file`,
      );
    }
  }

  /** Whether the part is intact on the node's disk, and would survive a power loss. */
  hasPart(node: BrokerNode, file: ArchiveFileInfo, part: ArchivePart): boolean {
    const path = partPath(node, file.name, part);
    if (node.disk.directory.inode(path) === null) return false;
    return isPart(node.disk.durableBytes(path), file, part);
  }

  /**
   * Whether the node discards the end of its damaged log, and other logs had the entry when it began to
   * verify them. `Copies.findLost` checks that it still has an intact copy.
   */
  #isReplicatedAgain({ log }: BrokerNode, { entry }: CommittedMessage): boolean {
    if (log === null || entry.index <= log.lastIndex) return false;
    return entry.index >= (this.#othersFirstIndex.get(log) ?? Infinity);
  }

  #heldBy(node: BrokerNode, index: number): (message: CommittedMessage) => boolean {
    const known = new Map<WrittenFile, boolean>();
    const has = (file: WrittenFile): boolean => {
      if (file.listedAt > index) return false;
      let isHeld = known.get(file);
      if (isHeld === undefined) {
        const parts = file.locatedAt <= index ? (['index'] as const) : PARTS;
        known.set(file, (isHeld = parts.every((part) => this.hasPart(node, file.info, part))));
      }
      return isHeld;
    };
    return ({ entry, files }) => files.some(has) || node.durable.holds(entry, true);
  }

  #within({ fromPosition, endPosition }: ArchiveJob): CommittedMessage[] {
    return this.messages.filter(
      ({ logged }) => fromPosition <= logged.position && logged.position < endPosition,
    );
  }

  #replaced(entry: Entry, command: ReplaceFiles): void {
    const { term, remove, add } = command;
    const what = `entry ${entry.index} replaces [${remove.join()}] with ${add?.name ?? 'nothing'}`;
    this.#world.note(null, `${what} ${add?.location ?? ''}`);
    this.changes.push({ index: entry.index, command });
    // Followers have no data of a file in the bucket, so only the leader would have its messages.
    if (
      add?.location === '' &&
      hasRecords(add) &&
      remove.some((name) => this.listed.get(name)?.location)
    )
      this.#world.report('listed-file-stored', `${what}, which takes messages out of the bucket`);
    if (term !== entry.term || !remove.every((name) => this.listed.has(name)))
      this.#world.report(
        'catalog-current',
        `${what}, which was planned for another catalog or term`,
      );
    this.#list(command);
    if (add !== null) this.#added(entry.index, add, what);
    for (const message of this.live()) {
      if (message.logged.position >= this.#endPosition) break;
      const count = message.files.filter(({ info }) => this.listed.has(info.name)).length;
      if (count === 1) continue;
      this.#world.report(
        'catalog-current',
        `${what}; ${count} files have ${describeMessage(message)}`,
      );
    }
  }

  #list({ remove, add, dropBefore }: ReplaceFiles): void {
    for (const name of remove) this.listed.delete(name);
    if (add !== null) this.listed.set(add.name, add);
    this.#endPosition = Math.max(this.#endPosition, dropBefore, add?.endPosition ?? 0);
  }

  #added(index: number, add: ArchiveFileInfo, what: string): void {
    const file = this.#files.get(add.name)!;
    const isStored = (part: ArchivePart): boolean =>
      add.location === ''
        ? file.damagedOn.has(file.writer) || this.hasPart(file.writer, add, part)
        : isPart(this.#objects.get(`${add.location}.${part}`)?.durableBytes() ?? null, add, part);
    if (!PARTS.every(isStored))
      this.#world.report('listed-file-stored', `${what}, which is not stored durably`);
    file.listedAt = Math.min(file.listedAt, index);
    if (add.location !== '') file.locatedAt = Math.min(file.locatedAt, index);
  }
}

function keeps({ topics }: ArchiveJob, message: LoggedMessage): boolean {
  const topic = topics.get(message.topic);
  if (topic?.epoch !== message.topicEpoch) return false;
  return message.queueOffset >= (topic.startOffsets[message.queueId] ?? 0);
}

function isPart(bytes: Buffer | null, file: ArchiveFileInfo, part: ArchivePart): boolean {
  return bytes?.length === file[part].sizeBytes && crc32(bytes) === file[part].checksum;
}
