import { crc32, MqError, type Disk, type FileOrigin, type Logger } from '@raftmq/base';
import { type NodeId } from '../core/types.js';
import { type ReplicaStateStore } from '../ports.js';
import {
  decodePeerRecord,
  encodePeerRecord,
  FORMAT,
  type PeerEpoch,
  type Peer,
  type PeerRecord,
  type Place,
  type ReplicaState,
} from './peer-record.js';
import { CopyMarker } from './copy-marker.js';
import { TwoSlotFile } from './two-slot-file.js';

export interface PeerRegistryOptions {
  readonly disk: Disk;
  /** `<data>/raft`. Created when missing. */
  readonly directory: string;
  readonly logger: Logger;
  /** This data directory has met peers before: missing files are refused. */
  readonly mustExist: boolean;
  /** The other replicas that the group begins with; none = it takes part from the beginning, unless it joins. */
  readonly peers: readonly NodeId[];
  /** The other replicas as the log names them (R13): then `peers` says nothing any more. Left out: it names none. */
  readonly named?: readonly NodeId[] | undefined;
  /** A new data directory begins no group: it waits for a leader to admit it. */
  readonly joins?: boolean;
  /** An operator says that this directory is a copy, and that nothing is missing in it. */
  readonly trustCopy: boolean;
  /** An operator says that those which are missing in `peers` are lost for ever, and that this replica goes on without them. */
  readonly forgetPeers: boolean;
  /** As in {@link Life}; asked when the book is open, since it has to be there before its data directory has a name. */
  readonly incarnation: () => string;
  readonly session: string;
  /** A write or sync failed: the process must stop. */
  readonly onFailure: (error: unknown) => void;
}

/**
 * What a replica and its peers know of each other, kept on disk, so that one that lost its disk cannot pass for what it
 * was before (R22). `docs/adr/0006-lost-disk.md` tells why these rules are enough:
 *
 * - A new replica takes part once *every* peer has it on disk, and none of them had a log. Until then nobody counts on it.
 * - One that a peer knows as another, or that is new while a peer has a log, recovers until a leader admits it.
 * - So does one whose files were copied: it may lack what it has promised since (`docs/adr/0016-copied-data.md`).
 * - What is known of a peer changes by an admission, or when the same data directory is started again.
 */
export class PeerRegistry implements ReplicaStateStore {
  readonly #options: PeerRegistryOptions;
  readonly #slots: TwoSlotFile;
  readonly #copyMarker: CopyMarker;
  readonly #peers = new Map<NodeId, Peer>();
  #replicaState: ReplicaState = 'new';
  #joined = false;
  #forgotten: readonly NodeId[] = [];
  #admittedAt = 0;
  #starts = 0;
  #place: Place = { inodes: 0, made: 0 };
  /** The save that was begun last: saves end in order, so it holds all that is known. */
  #saved: Promise<void> = Promise.resolve();
  /** Called when this replica was admitted, after `life` changed. */
  onAdmitted: () => void = () => undefined;

  private constructor(options: PeerRegistryOptions) {
    this.#options = options;
    this.#slots = new TwoSlotFile(FORMAT, options);
    this.#copyMarker = new CopyMarker(options.disk, options.directory);
    for (const peer of options.peers)
      this.#peers.set(peer, { peerEpoch: null, knowsUs: false, isFounder: true });
  }

  /**
   * Reads what is known and counts this start; durable when it resolves.
   * @throws MqError LOG_CORRUPTED, VERSION_UNSUPPORTED, DISK_FAILED; DATA_DIRECTORY_MISMATCH when the group was begun
   *   with other peers, or has dismissed this replica
   */
  static async open(options: PeerRegistryOptions): Promise<PeerRegistry> {
    const peerRegistry = new PeerRegistry(options);
    const payload = await peerRegistry.#slots.load();
    try {
      if (payload !== null) peerRegistry.#take(decodePeerRecord(payload));
      else if (options.joins === true) {
        peerRegistry.#joined = true;
        peerRegistry.#replicaState = 'recovering';
      }
      await peerRegistry.#findPlace();
      peerRegistry.#starts++;
      if (peerRegistry.isAlone) peerRegistry.#replicaState = 'takes-part';
      await peerRegistry.#slots.save(peerRegistry.#encode());
      await peerRegistry.#copyMarker.begin();
    } catch (error) {
      await peerRegistry.close();
      throw error;
    }
    return peerRegistry;
  }

  /** What a hello says of this replica. */
  get peerEpoch(): PeerEpoch {
    const { incarnation, session } = this.#options;
    return {
      incarnation: incarnation(),
      session,
      admittedAt: this.#admittedAt,
      starts: this.#starts,
    };
  }

  get takesPart(): boolean {
    return this.#replicaState === 'takes-part';
  }

  /** The others that the group began with; null = this replica was not there. */
  get founders(): readonly NodeId[] | null {
    if (this.#joined) return null;
    return [...this.#peers].filter(([, { isFounder }]) => isFounder).map(([id]) => id);
  }

  /** Founders that an operator gave up at this start. */
  get forgotten(): readonly NodeId[] {
    return this.#forgotten;
  }

  /** Whether it was started as a group of one. One that recovers may only be passing through a time when it was. */
  get isAlone(): boolean {
    const { named, peers, forgetPeers } = this.#options;
    if (forgetPeers && peers.length === 0 && !this.#joined) return true;
    if (named === undefined) return this.founders?.length === 0;
    return named.length === 0 && this.takesPart;
  }

  /** Whether a later one has taken the place of the peer that says this of itself. */
  isSucceeded(id: NodeId, peerEpoch: PeerEpoch): boolean {
    const known = this.#peers.get(id)?.peerEpoch ?? null;
    return (
      known !== null &&
      known.incarnation !== peerEpoch.incarnation &&
      known.admittedAt > peerEpoch.admittedAt
    );
  }

  /** These are gone for good: their room is free from the next save on. */
  drop(isRemoved: (id: NodeId) => boolean): void {
    for (const [id, { isFounder }] of this.#peers)
      if (!isFounder && isRemoved(id)) this.#peers.delete(id);
  }

  /** The group goes on without this replica: its data directory is not opened again. Durable when it resolves. */
  dismiss(): Promise<void> {
    this.#replicaState = 'dismissed';
    return this.#save();
  }

  /**
   * A peer says who it is.
   * @returns null when it is known as another, later one, and has to recover; else resolves when it is known on disk
   */
  meet(id: NodeId, peerEpoch: PeerEpoch): Promise<void> | null {
    const peer = this.#peerOf(id);
    if (peer.peerEpoch !== null && isAnother(peerEpoch, peer.peerEpoch)) return null;
    // It may have called before, and be on its way to the disk only.
    if (peer.peerEpoch !== null && isSame(peerEpoch, peer.peerEpoch)) return this.#saved;
    peer.peerEpoch = peerEpoch;
    return this.#save();
  }

  /**
   * A peer answered our hello.
   * @param known whether it knows this replica as what it is
   * @param hasLog whether it has entries
   * @param tell called when that made this replica take part, or recover: recovering at once, taking part when that is
   *   durable
   */
  responded(id: NodeId, known: boolean, hasLog: boolean, tell: (takesPart: boolean) => void): void {
    const peer = this.#peerOf(id);
    const replicaState = this.#replicaStateAfter(peer, known, hasLog);
    if (replicaState === this.#replicaState && known === peer.knowsUs) return;
    const before = this.takesPart;
    peer.knowsUs = known;
    this.#replicaState = replicaState;
    if (replicaState === 'recovering') {
      const { logger } = this.#options;
      logger.warn({ peer: id, known }, 'this replica takes no part until a leader admits it');
    }
    // To recover is safe before it is on disk: after a restart the same peer says the same again.
    if (before && !this.takesPart) tell(false);
    const saved = this.#save();
    if (before || !this.takesPart) return;
    const takePart = (): void => {
      // Another peer may have said meanwhile that it knows this replica as another.
      if (this.takesPart) tell(true);
    };
    saved.then(takePart, () => undefined);
  }

  #replicaStateAfter(peer: Peer, known: boolean, hasLog: boolean): ReplicaState {
    if (!known) return 'recovering';
    if (this.#replicaState !== 'new') return this.#replicaState;
    if (hasLog) return 'recovering';
    const all = [...this.#peers.values()].every(
      (each) => each === peer || each.knowsUs || !each.isFounder,
    );
    return all ? 'takes-part' : 'new';
  }

  /** A leader admitted this replica with the entry at `index`. */
  admitted(index: number): Promise<void> {
    this.#replicaState = 'takes-part';
    // Each admission comes with an entry of its own, and indexes come again only where a majority lost power (R23).
    this.#admittedAt = Math.max(index, this.#admittedAt + 1);
    this.onAdmitted();
    return this.#save();
  }

  /**
   * This replica has promised more: copies of its files that were made before are old ones. One that is written over them leaves
   * another trail, and tools that replace only files that have changed replace the one that is touched here.
   */
  goneOn(): void {
    this.#copyMarker.goOn();
    this.#slots.touch().catch((error: unknown) => this.#options.onFailure(error));
  }

  async close(): Promise<void> {
    await this.#copyMarker.close();
    await this.#slots.close();
  }

  /** Files that were copied have other inodes than they say, or lie beside later ones. */
  async #findPlace(): Promise<void> {
    const { directory, logger, trustCopy } = this.#options;
    const before = this.#place;
    let now = await this.#lookAtFiles();
    if (now.made === 0) {
      // A file that has just been made tells when only after it was written to once more.
      await this.#slots.save(this.#encode());
      now = await this.#lookAtFiles();
    }
    this.#place = now;
    const isCopy = (await this.#copyMarker.isMixed()) || isElsewhere(before, now);
    if (!isCopy || this.isAlone) return;
    if (trustCopy) {
      logger.error(
        { directory },
        'this data directory is a copy, and counts as if it were not: trustDataCopy is set. Take it back now.',
      );
    } else if (this.#replicaState === 'takes-part') {
      this.#replicaState = 'recovering';
      logger.warn(
        { directory },
        'this data directory is a copy, and may lack what the replica has acknowledged since: it takes no part until a leader ' +
          'admits it. Should all replicas of the group run on copies, start each of them once with trustDataCopy.',
      );
    }
  }

  async #lookAtFiles(): Promise<Place> {
    const { disk, directory } = this.#options;
    const origins = [];
    for (const name of FORMAT.names) origins.push(await disk.origin(`${directory}/${name}`));
    return placeOf(origins);
  }

  #peerOf(id: NodeId): Peer {
    const peer = this.#peers.get(id) ?? { peerEpoch: null, knowsUs: false, isFounder: false };
    this.#peers.set(id, peer);
    return peer;
  }

  #save(): Promise<void> {
    const saved = this.#slots.save(this.#encode());
    saved.catch((error: unknown) => this.#options.onFailure(error));
    this.#saved = saved;
    return saved;
  }

  #encode(): Buffer {
    return encodePeerRecord({
      replicaState: this.#replicaState,
      joined: this.#joined,
      place: this.#place,
      admittedAt: this.#admittedAt,
      starts: this.#starts,
      peers: this.#peers,
    });
  }

  /** @throws MqError DATA_DIRECTORY_MISMATCH when it does not go with the configuration */
  #take(record: PeerRecord): void {
    const { peers, named, forgetPeers } = this.#options;
    this.#replicaState = record.replicaState;
    this.#joined = record.joined && !forgetPeers;
    this.#place = record.place;
    this.#admittedAt = record.admittedAt;
    this.#starts = record.starts;
    this.#peers.clear();
    for (const [id, peer] of record.peers) this.#peers.set(id, peer);
    if (record.replicaState === 'dismissed' && !(forgetPeers && this.isAlone)) {
      throw new MqError(
        'DATA_DIRECTORY_MISMATCH',
        'this replica was removed from its group, or replaced, and its data directory can be deleted. To use the machine ' +
          'again, start it with an empty one, a new nodeId and --join true, and run "raftmq raft add".',
      );
    }
    const { founders } = this;
    if (founders === null) return;
    if (named === undefined) this.#checkPeers(founders);
    if (forgetPeers) this.#forgotten = founders.filter((id) => !peers.includes(id));
    for (const id of this.#forgotten) this.#peers.delete(id);
  }

  /**
   * Nobody may count on new peers until a leader admits them, and without them there may be no majority that could elect one.
   * And one that forgets a peer makes a group of its own, beside the others that go on.
   */
  #checkPeers(known: readonly NodeId[]): void {
    const named = this.#options.peers;
    const added = named.some((id) => !known.includes(id));
    const missing = known.some((id) => !named.includes(id));
    if (!added && (!missing || this.#options.forgetPeers)) return;
    const list = (ids: readonly NodeId[]): string => (ids.length === 0 ? 'none' : ids.join(', '));
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `the other replicas of this group are ${list(known)}, and the configuration names ${list(named)}. Correct peers, or ` +
        'point dataDir to the right directory. Replicas come and go by "raftmq raft add" and "raftmq raft remove".',
    );
  }
}

function placeOf(origins: readonly FileOrigin[]): Place {
  const checksum = (values: readonly number[]): number =>
    values.includes(0) ? 0 : 1 + (crc32(Buffer.from(values.join())) % 0xff_ffff);
  return {
    inodes: checksum(origins.map(({ inode }) => inode)),
    made: checksum(origins.map(({ createdAtMs }) => createdAtMs)),
  };
}

function isElsewhere(before: Place, now: Place): boolean {
  const differs = (a: number, b: number): boolean => a !== 0 && b !== 0 && a !== b;
  return differs(before.inodes, now.inodes) || differs(before.made, now.made);
}

/** Whether `life` cannot be what `known` went on to be: another directory, or an old copy of the same one. */
function isAnother(peerEpoch: PeerEpoch, known: PeerEpoch): boolean {
  if (peerEpoch.admittedAt !== known.admittedAt) return peerEpoch.admittedAt < known.admittedAt;
  if (peerEpoch.incarnation !== known.incarnation) return true;
  if (peerEpoch.starts !== known.starts) return peerEpoch.starts < known.starts;
  return peerEpoch.session !== known.session;
}

function isSame(peerEpoch: PeerEpoch, known: PeerEpoch): boolean {
  return (
    peerEpoch.incarnation === known.incarnation &&
    peerEpoch.admittedAt === known.admittedAt &&
    peerEpoch.starts === known.starts &&
    peerEpoch.session === known.session
  );
}
