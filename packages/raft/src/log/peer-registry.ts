import { crc32, Listeners, MqError, type Disk, type FileOrigin, type Logger } from '@raftmq/base';
import { type NodeId } from '../core/types.js';
import { type ReplicaStateStore } from '../ports.js';
import {
  decodePeerRecord,
  encodePeerRecord,
  FORMAT,
  type PeerEpoch,
  type Peer,
  type PeerRecord,
  type FileFingerprint,
  type ReplicaState,
} from './peer-record.js';
import { CopyMarker } from './copy-marker.js';
import { TwoSlotFile } from './two-slot-file.js';

export interface PeerRegistryOptions {
  readonly disk: Disk;
  /** `<data>/raft`. Created if missing. */
  readonly directory: string;
  readonly logger: Logger;
  /** If true, missing files are an error: this data directory has registered peers before. */
  readonly mustExist: boolean;
  /** The other founding members. If empty, the replica participates at once, unless it joins. */
  readonly peers: readonly NodeId[];
  /**
   * The other members according to the log (R13), which override `peers`. Omit if the log has no
   * membership entry.
   */
  readonly named?: readonly NodeId[] | undefined;
  /**
   * If true, a new data directory does not bootstrap a group but waits for admission by a leader.
   */
  readonly joins?: boolean;
  /** False for a file system on which files get new inodes with each mount. Default: true. */
  readonly hasStableInodes?: boolean;
  /** Awaited if a replica without peers runs on a copy, which may lack the end of its log. */
  readonly onSoleCopy?: () => Promise<void>;
  /**
   * See {@link PeerEpoch}. A function, because the registry is opened before the data directory
   * gets its identity.
   */
  readonly incarnation: () => string;
  readonly session: string;
  /** Called when a write or fsync fails; the process must stop. */
  readonly onFailure: (error: unknown) => void;
}

/**
 * Persists the epoch of this replica and of each peer, so that a replica that lost its disk cannot
 * vote as if it still had its data (R22). `docs/internals/adr/0006-lost-disk.md` shows that these rules are
 * sufficient:
 *
 * - A new replica participates (votes and counts toward quorums) once every founding peer has
 *   persisted its epoch, provided that none of them had log entries.
 * - A replica must recover until a leader admits it if a peer knows it under a conflicting epoch,
 *   or if it is new while a peer has log entries.
 * - A replica whose files were copied must also recover, because the copy may lack later votes and
 *   acknowledged entries (`docs/internals/adr/0016-copied-data.md`).
 * - A peer's recorded epoch changes only on admission, or when the same data directory restarts.
 */
export class PeerRegistry implements ReplicaStateStore {
  readonly #options: PeerRegistryOptions;
  readonly #slots: TwoSlotFile;
  readonly #copyMarker: CopyMarker;
  readonly #peers = new Map<NodeId, Peer>();
  #replicaState: ReplicaState = 'new';
  #joined = false;
  #admittedAt = 0;
  #starts = 0;
  #fingerprint: FileFingerprint = { inodes: 0, creationTimes: 0 };
  /** The latest save. Saves complete in order, so it covers all current state. */
  #saved: Promise<void> = Promise.resolve();
  /** Called when this replica is admitted, after `peerEpoch` has changed. */
  readonly onAdmitted = new Listeners();

  private constructor(options: PeerRegistryOptions) {
    this.#options = options;
    this.#slots = new TwoSlotFile(FORMAT, options);
    this.#copyMarker = new CopyMarker(options.disk, options.directory);
    for (const peer of options.peers)
      this.#peers.set(peer, { peerEpoch: null, knowsUs: false, isFounder: true });
  }

  /**
   * Loads the registry and durably increments the start count.
   * @throws MqError LOG_CORRUPTED, VERSION_UNSUPPORTED, DISK_FAILED; DATA_DIRECTORY_MISMATCH if the
   *   group was founded with different peers or has dismissed this replica
   */
  static async open(options: PeerRegistryOptions): Promise<PeerRegistry> {
    const peerRegistry = new PeerRegistry(options);
    const payload = await peerRegistry.#slots.load();
    try {
      if (payload !== null) peerRegistry.#restore(decodePeerRecord(payload));
      else if (options.joins === true) {
        peerRegistry.#joined = true;
        peerRegistry.#replicaState = 'recovering';
      }
      await peerRegistry.#detectCopy();
      peerRegistry.#starts++;
      if (peerRegistry.isAlone) peerRegistry.#replicaState = 'takes-part';
      await peerRegistry.#slots.save(peerRegistry.#encode());
      await peerRegistry.#copyMarker.keepNewest();
    } catch (error) {
      await peerRegistry.close();
      throw error;
    }
    return peerRegistry;
  }

  /** This replica's epoch, as sent in the handshake. */
  get peerEpoch(): PeerEpoch {
    const { incarnation, session } = this.#options;
    return {
      incarnation: incarnation(),
      session,
      admittedAt: this.#admittedAt,
      starts: this.#starts,
    };
  }

  get participates(): boolean {
    return this.#replicaState === 'takes-part';
  }

  /** The other founding members; null if this replica joined later. */
  get founders(): readonly NodeId[] | null {
    if (this.#joined) return null;
    return [...this.#peers].filter(([, { isFounder }]) => isFounder).map(([id]) => id);
  }

  /** The peers that this replica has been configured with, or connected to. Some may be removed. */
  get known(): readonly NodeId[] {
    return [...this.#peers.keys()];
  }

  /**
   * Whether this replica is a single-member group. A recovering replica is not: it may be replaying
   * a part of the log from a time when the group had one member.
   */
  get isAlone(): boolean {
    const { named } = this.#options;
    if (named === undefined) return this.founders?.length === 0;
    return named.length === 0 && this.participates;
  }

  /** Whether the peer with this epoch has been replaced by one that was admitted later. */
  isReplaced(id: NodeId, peerEpoch: PeerEpoch): boolean {
    const known = this.#peers.get(id)?.peerEpoch ?? null;
    return (
      known !== null &&
      known.incarnation !== peerEpoch.incarnation &&
      known.admittedAt > peerEpoch.admittedAt
    );
  }

  /** Forgets removed peers other than founders. The next save frees their space in the record. */
  drop(isRemoved: (id: NodeId) => boolean): void {
    for (const [id, { isFounder }] of this.#peers)
      if (!isFounder && isRemoved(id)) this.#peers.delete(id);
  }

  /** Durably records that this replica left the group. Its data directory will no longer open. */
  dismiss(): Promise<void> {
    this.#replicaState = 'dismissed';
    return this.#save();
  }

  /**
   * Registers the epoch from a peer's handshake.
   * @returns null if the epoch is stale and the peer must recover; otherwise a promise that
   *   resolves when the epoch is persisted
   */
  registerPeer(id: NodeId, peerEpoch: PeerEpoch): Promise<void> | null {
    const peer = this.#peerOf(id);
    if (peer.peerEpoch !== null && isStaleEpoch(peerEpoch, peer.peerEpoch)) return null;
    // The save for an earlier handshake with the same epoch may still be in flight.
    if (peer.peerEpoch !== null && isSameEpoch(peerEpoch, peer.peerEpoch)) return this.#saved;
    peer.peerEpoch = peerEpoch;
    return this.#save();
  }

  /**
   * Handles a peer's response to this replica's handshake.
   * @param known whether the peer accepted this replica's epoch
   * @param hasLog whether the peer has log entries
   * @param notify called if participation changes: immediately when recovery starts, and only after
   *   the save when participation starts
   */
  responded(
    id: NodeId,
    known: boolean,
    hasLog: boolean,
    notify: (participates: boolean) => void,
  ): void {
    const peer = this.#peerOf(id);
    const replicaState = this.#replicaStateAfter(peer, known, hasLog);
    if (replicaState === this.#replicaState && known === peer.knowsUs) return;
    const before = this.participates;
    peer.knowsUs = known;
    this.#replicaState = replicaState;
    if (replicaState === 'recovering') {
      const { logger } = this.#options;
      logger.warn(
        { peer: id, known },
        'replica is recovering and does not vote until a leader admits it',
      );
    }
    // Starting recovery before the save is safe: after a restart, the peer responds the same way.
    if (before && !this.participates) notify(false);
    const saved = this.#save();
    if (before || !this.participates) return;
    const participate = (): void => {
      // Another peer may have rejected this replica's epoch during the save.
      if (this.participates) notify(true);
    };
    saved.then(participate, () => undefined);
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

  /** Records that a leader admitted this replica with the entry at `index`. */
  admitted(index: number): Promise<void> {
    this.#replicaState = 'takes-part';
    // Keep the value increasing: an index can repeat if a majority lost power (R23).
    this.#admittedAt = Math.max(index, this.#admittedAt + 1);
    this.onAdmitted.emit();
    return this.#save();
  }

  stopVoting(): Promise<void> {
    this.#replicaState = 'recovering';
    return this.#save();
  }

  /**
   * Makes earlier copies of this directory detectable as stale. Advances the copy marker, which
   * exposes a copy made over the directory, and touches a slot file, so that tools that copy only
   * modified files replace that file too.
   */
  advanceCopyMarker(): void {
    this.#copyMarker.advance();
    this.#slots.touch().catch((error: unknown) => this.#options.onFailure(error));
  }

  /** See {@link TwoSlotFile.repair}. */
  repair(): Promise<number> {
    return this.#slots.repair();
  }

  async close(): Promise<void> {
    await this.#copyMarker.close();
    await this.#slots.close();
  }

  /** Detects a copied directory by changed inodes or creation times, or by several copy markers. */
  async #detectCopy(): Promise<void> {
    const { directory, logger, hasStableInodes = true, onSoleCopy } = this.#options;
    const before = this.#fingerprint;
    let now = await this.#readFingerprint();
    if (now.creationTimes === 0) {
      // The creation time of a new file is reported only after another write to the file.
      await this.#slots.save(this.#encode());
      now = await this.#readFingerprint();
    }
    this.#fingerprint = now;
    const hasChanged = hasStableInodes && fingerprintChanged(before, now);
    const isMixed = await this.#copyMarker.hasMultipleMarkers();
    if (!hasChanged && !isMixed) return;
    if (this.isAlone) return onSoleCopy?.();
    if (this.#replicaState !== 'takes-part') return;
    this.#replicaState = 'recovering';
    logger.warn(
      { directory },
      'data directory is a copy and may lack acknowledged entries; this replica does not ' +
        'vote until a leader admits it. For a separate cluster, run "raftmq detach".',
    );
  }

  async #readFingerprint(): Promise<FileFingerprint> {
    const { disk, directory } = this.#options;
    const origins = [];
    for (const name of FORMAT.names) origins.push(await disk.origin(`${directory}/${name}`));
    return fingerprintOf(origins);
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
      fingerprint: this.#fingerprint,
      admittedAt: this.#admittedAt,
      starts: this.#starts,
      peers: this.#peers,
    });
  }

  /** @throws MqError DATA_DIRECTORY_MISMATCH if the record contradicts the configuration */
  #restore(record: PeerRecord): void {
    this.#replicaState = record.replicaState;
    this.#joined = record.joined;
    this.#fingerprint = record.fingerprint;
    this.#admittedAt = record.admittedAt;
    this.#starts = record.starts;
    this.#peers.clear();
    for (const [id, peer] of record.peers) this.#peers.set(id, peer);
    if (record.replicaState === 'dismissed') {
      throw new MqError(
        'DATA_DIRECTORY_MISMATCH',
        'this node was removed from its group, or replaced, and its data directory can be ' +
          'deleted. To reuse the machine, start it with an empty data directory and a new nodeId ' +
          '(a broker also with --join true), then run "raftmq raft add".',
      );
    }
    const { founders } = this;
    if (founders !== null && this.#options.named === undefined) this.#checkPeers(founders);
  }

  /**
   * The configuration cannot change the membership. Further peers are ignored until a leader adds
   * them. A missing founder is an error, because only the configuration has its address.
   */
  #checkPeers(known: readonly NodeId[]): void {
    const named = this.#options.peers;
    const added = named.some((id) => !known.includes(id));
    const missing = known.some((id) => !named.includes(id));
    if (added && !missing)
      return this.#options.logger.warn(
        { members: known, configured: named },
        'peers lists replicas that are not members; they are ignored until "raftmq raft add"',
      );
    if (!missing) return;
    const list = (ids: readonly NodeId[]): string => (ids.length === 0 ? 'none' : ids.join(', '));
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `the other replicas of this group are ${list(known)}, and the configuration names ` +
        `${list(named)}. Correct peers, or point dataDir to the right directory. To change ` +
        'the membership, use "raftmq raft add" and "raftmq raft remove".',
    );
  }
}

/**
 * Whether the replica with this directory was removed from its group, or replaced.
 * @throws MqError LOG_CORRUPTED, VERSION_UNSUPPORTED, DISK_FAILED
 */
export async function isDismissed(
  options: Pick<PeerRegistryOptions, 'disk' | 'directory' | 'logger' | 'mustExist'>,
): Promise<boolean> {
  const slots = new TwoSlotFile(FORMAT, options);
  const payload = await slots.load().finally(() => slots.close());
  return payload !== null && decodePeerRecord(payload).replicaState === 'dismissed';
}

function fingerprintOf(origins: readonly FileOrigin[]): FileFingerprint {
  const checksum = (values: readonly number[]): number =>
    values.includes(0) ? 0 : 1 + (crc32(Buffer.from(values.join())) % 0xff_ffff);
  return {
    inodes: checksum(origins.map(({ inode }) => inode)),
    creationTimes: checksum(origins.map(({ createdAtMs }) => createdAtMs)),
  };
}

function fingerprintChanged(before: FileFingerprint, now: FileFingerprint): boolean {
  const differs = (a: number, b: number): boolean => a !== 0 && b !== 0 && a !== b;
  return differs(before.inodes, now.inodes) || differs(before.creationTimes, now.creationTimes);
}

/**
 * Whether `peerEpoch` cannot be a successor of `known`, because it comes from a different data
 * directory or from an older copy.
 */
function isStaleEpoch(peerEpoch: PeerEpoch, known: PeerEpoch): boolean {
  if (peerEpoch.admittedAt !== known.admittedAt) return peerEpoch.admittedAt < known.admittedAt;
  if (peerEpoch.incarnation !== known.incarnation) return true;
  if (peerEpoch.starts !== known.starts) return peerEpoch.starts < known.starts;
  return peerEpoch.session !== known.session;
}

function isSameEpoch(peerEpoch: PeerEpoch, known: PeerEpoch): boolean {
  return (
    peerEpoch.incarnation === known.incarnation &&
    peerEpoch.admittedAt === known.admittedAt &&
    peerEpoch.starts === known.starts &&
    peerEpoch.session === known.session
  );
}
