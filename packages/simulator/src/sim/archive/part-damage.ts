/*
 * The storage fault model for archive files and objects: flipped bits, zeroed, misdirected and
 * unreadable pages, and truncated and missing parts, on any number of disks and in the bucket.
 *
 * Invariant of the faults: each record keeps an intact copy (copies.ts).
 */
import { type BrokerNode } from '../broker/client-network.js';
import { type SimInode } from '../sim-inode.js';
import { PARTS, type CommittedRecord } from './archive-checker.js';
import { covers, describeRecord, type StoredPart } from './copies.js';
import { archiveOf, type ArchiveSite } from './replica-archive.js';
import { type WrittenFile } from './written-file.js';

const PAGE_BYTES = 4096;
const KINDS = [
  ...(['flipped', 'flipped', 'flipped', 'zeroed', 'misdirected'] as const),
  ...(['unreadable', 'truncated', 'deleted'] as const),
];

export class PartDamage {
  readonly #site: ArchiveSite;
  /** The paths that a fault has hit, with the inode if the fault has deleted it. */
  readonly #hit = new Map<string, SimInode | null>();

  constructor(site: ArchiveSite) {
    this.#site = site;
  }

  /** Damages one part of a file in one place, in several, or everywhere. */
  strike(): void {
    const { random, checker, copies } = this.#site;
    const files = [...checker.listed.keys()].slice(random.pick([0, -1]));
    if (files.length === 0) return;
    const file = checker.file(random.pick(files));
    const parts = random.pick([['data'], ['data'], ['index'], PARTS] as const);
    const places = parts.flatMap((part) => copies.placesOf(file, part));
    const fraction = random.pick([0, 0.5, 1]);
    const first = random.pick(places);
    for (const place of [first, ...places.filter((one) => one !== first)])
      if (place === first || random.withProbability(fraction))
        this.#damage(place, random.pick(KINDS));
    this.#countSpread(file);
  }

  /** Flips a bit in every copy of the oldest data part, each in another part of it. */
  scatter(): void {
    const { checker, copies } = this.#site;
    const [oldest] = [...checker.listed.values()].sort((a, b) => a.fromPosition - b.fromPosition);
    if (oldest === undefined) return;
    const file = checker.file(oldest.name);
    const places = copies.placesOf(file, 'data');
    places.forEach((place, i) => this.#damage(place, 'flipped', (i + 0.5) / places.length));
    this.#countSpread(file);
  }

  /** Deletes every listed object that is not the last copy of a record. */
  wipeBucket(): void {
    const { checker, copies } = this.#site;
    for (const name of checker.listed.keys())
      for (const place of PARTS.flatMap((part) => copies.placesOf(checker.file(name), part)))
        if (place.node === null) this.#damage(place, 'deleted');
  }

  /**
   * Checks that each record still has a copy, after `node` has begun to delete data, or has been
   * promoted. No replica can prevent damage that strikes between its verification of a part and the
   * deletion of what the part replaces. Such damage counts as if it came later, when it would have
   * taken the last copy, so it is taken back.
   * @param hasVerified whether the node has verified a part before it was damaged
   */
  checkCopies(
    invariant: string,
    what: string,
    node: BrokerNode,
    hasVerified = (place: StoredPart): boolean =>
      place.node === null
        ? this.#site.bucket.wasReadIntact(node, place.path)
        : place.file.verifiedOn.has(node),
  ): void {
    const { world, checker, copies } = this.#site;
    const isUnnoticed = (place: StoredPart): boolean =>
      hasVerified(place) &&
      (place.node === null
        ? archiveOf(node)?.damagedObjects().includes(place.path) !== true
        : place.node === node && archiveOf(node)?.hasNoticed(place.file.info.name) !== true);
    // A part that a replica has deleted stays deleted.
    const damagedInode = (place: StoredPart): SimInode | null =>
      this.#hit.has(place.path) ? (copies.inodeOf(place) ?? this.#hit.get(place.path)!) : null;
    for (let lost: CommittedRecord | undefined; (lost = copies.findLost()) !== undefined;) {
      const files = lost.blocks.map(({ file }) => file);
      // A record also counts as lost if a file with it has no copy, and older files no longer cover that file.
      const older = checker
        .files()
        .filter(({ info }) => files.some((file) => covers(file.info, info.fromPosition)));
      const place = [...older, ...files]
        .flatMap((file) => copies.placesOf(file, 'data'))
        .findLast((one) => damagedInode(one) !== null && isUnnoticed(one));
      if (place === undefined)
        return world.report(invariant, `${what} takes the last copy of ${describeRecord(lost)}`);
      world.note(node.id, `the damage of ${place.path} is taken back`);
      const inode = damagedInode(place)!;
      inode.reset(place.file.bytes.data);
      copies.put(place, inode);
      this.#hit.delete(place.path);
    }
  }

  /** @param fraction where the fault strikes, from 0 to 1; by default, anywhere */
  #damage(place: StoredPart, kind: (typeof KINDS)[number], fraction?: number): void {
    const { world, random, copies, faults } = this.#site;
    const { node, path, file } = place;
    const inode = copies.inodeOf(place);
    if (inode === null || inode.sizeBytes === 0) return;
    const at = Math.floor((fraction ?? random.next()) * inode.sizeBytes);
    const source = random.pick([...this.#site.checker.listed.keys()]);
    const inject = (target: SimInode): void => {
      const pageAt = at - (at % PAGE_BYTES);
      if (kind === 'flipped') target.corrupt(Buffer.of(target.read(at, 1)[0]! ^ 1), at);
      else if (kind === 'zeroed') target.corrupt(Buffer.alloc(PAGE_BYTES), pageAt);
      else if (kind === 'unreadable') target.makeUnreadable(at);
      else if (kind === 'truncated') target.cutOff(at);
      else if (kind === 'deleted') copies.put(place, null);
      else
        target.corrupt(
          this.#site.checker.file(source).bytes[place.part].subarray(0, PAGE_BYTES),
          pageAt,
        );
    };
    const takeBack = inode.save();
    inject(inode);
    if (!copies.areEnough()) {
      takeBack();
      return kind === 'deleted' ? copies.put(place, inode) : undefined;
    }
    world.note(node?.id ?? null, `damage: ${path} is ${kind} at ${at}`);
    faults.count(node === null ? 'object damaged' : 'file damaged');
    this.#hit.set(path, kind === 'deleted' ? inode : null);
    if (node !== null) file.damagedOn.add(node);
  }

  #countSpread(file: WrittenFile): void {
    const { copies, faults } = this.#site;
    for (const part of PARTS)
      if (!copies.placesOf(file, part).some((place) => copies.isIntact(place)))
        faults.count(`no intact ${part} part`);
  }
}
