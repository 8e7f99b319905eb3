import { assert, readInt64, writeInt64 } from '@raftmq/base';
import { type NodeId } from '../core/types.js';
import { REBUILD_ADVICE } from './rebuild-advice.js';
import { type TwoSlotFormat } from './two-slot-file.js';

/** Identifies a replica's data directory and process, so that peers detect data loss (R22). */
export interface PeerEpoch {
  /** Random ID, generated when the data directory is created. */
  readonly incarnation: string;
  /** Index of the entry with which a leader last admitted the replica; 0 if it never recovered. */
  readonly admittedAt: number;
  /** Number of process starts on this data directory. */
  readonly starts: number;
  /** Random ID of the current process run. */
  readonly session: string;
}

/**
 * `peers-a` and `peers-b` are two slots (see {@link TwoSlotFormat}) with this payload:
 *
 *   offset size field
 *        0    1 replica state: 0 new, 1 participating, 2 recovering, 3 dismissed;
 *               plus 128 if the replica joined an existing group
 *        1    1 number of peers
 *        2    3 checksum of the inode numbers of the two files; 0 = not recorded
 *        5    3 checksum of their creation times; 0 = unknown
 *        8    8 admittedAt
 *       16    8 starts
 *       24      per peer: ID 4, flags 1, admittedAt 8, starts 8, then incarnation and session,
 *               each with a 1-byte length prefix
 *
 * Peer flags: 1 = the peer has registered this replica, 2 = the peer's epoch is known, 4 = the peer
 * is not a founding member.
 */
export const FORMAT: TwoSlotFormat = {
  names: ['peers-a', 'peers-b'],
  magic: 0x524d5150,
  formatVersion: 1,
  payloadSizeBytes: 2028,
  content: 'the peer registry',
  missingAdvice:
    'This replica has registered peers before; without the peer registry it could vote ' +
    `for a replica that lost its disk. ${REBUILD_ADVICE}`,
  damagedAdvice:
    'Without the peer registry, this replica could vote for a replica that lost its ' +
    `disk. ${REBUILD_ADVICE}`,
};
const REPLICA_STATES = ['new', 'takes-part', 'recovering', 'dismissed'] as const;
const KNOWS_US = 1;
const KNOWN = 2;
const NOT_FOUNDER = 4;
const JOINED = 128;
/** Maximum size of an incarnation or session ID, in UTF-8 bytes. */
export const PEER_EPOCH_TEXT_SIZE_BYTES_MAX = 64;
const PEER_SIZE_BYTES_MAX = 23 + 2 * PEER_EPOCH_TEXT_SIZE_BYTES_MAX;

export type ReplicaState = (typeof REPLICA_STATES)[number];

/** 24-bit checksums of file metadata that changes when the two files are copied; 0 = unknown. */
export interface FileFingerprint {
  readonly inodes: number;
  readonly creationTimes: number;
}

export interface Peer {
  /** Whether the peer and this replica are both founding members of the group. */
  readonly isFounder: boolean;
  peerEpoch: PeerEpoch | null;
  /** Whether the peer has persisted this replica's epoch. */
  knowsUs: boolean;
}

/** The persistent state of a PeerRegistry. */
export interface PeerRecord {
  readonly replicaState: ReplicaState;
  /** Whether this replica joined an existing group instead of being a founding member. */
  readonly joined: boolean;
  readonly fingerprint: FileFingerprint;
  readonly admittedAt: number;
  readonly starts: number;
  readonly peers: ReadonlyMap<NodeId, Peer>;
}

/**
 * At least 13 peers always fit. Peers that do not fit are omitted, and register again after a
 * restart.
 */
export function encodePeerRecord(record: PeerRecord): Buffer {
  const payload = Buffer.alloc(FORMAT.payloadSizeBytes);
  payload[0] = REPLICA_STATES.indexOf(record.replicaState) | (record.joined ? JOINED : 0);
  payload.writeUIntBE(record.fingerprint.inodes, 2, 3);
  payload.writeUIntBE(record.fingerprint.creationTimes, 5, 3);
  let at = writeInt64(payload, record.admittedAt, 8);
  at = writeInt64(payload, record.starts, at);
  for (const [id, { peerEpoch, knowsUs, isFounder }] of record.peers) {
    if (at + PEER_SIZE_BYTES_MAX > payload.length) break;
    payload[1]!++;
    at = payload.writeUInt32BE(id, at);
    payload[at++] =
      (knowsUs ? KNOWS_US : 0) | (peerEpoch === null ? 0 : KNOWN) | (isFounder ? 0 : NOT_FOUNDER);
    at = writeInt64(payload, peerEpoch?.admittedAt ?? 0, at);
    at = writeInt64(payload, peerEpoch?.starts ?? 0, at);
    for (const text of [peerEpoch?.incarnation ?? '', peerEpoch?.session ?? '']) {
      const size = payload.write(text, at + 1);
      assert(size <= PEER_EPOCH_TEXT_SIZE_BYTES_MAX, 'incarnations and sessions are short');
      payload[at] = size;
      at += 1 + size;
    }
  }
  return payload;
}

export function decodePeerRecord(payload: Buffer): PeerRecord {
  let at = 24;
  const text = (): string => {
    const end = at + 1 + payload[at]!;
    const found = payload.toString('utf8', at + 1, end);
    at = end;
    return found;
  };
  const peers = new Map<NodeId, Peer>();
  for (let count = payload[1]!; count > 0; count--) {
    const id = payload.readUInt32BE(at);
    const flags = payload[at + 4]!;
    const admittedAt = readInt64(payload, at + 5);
    const starts = readInt64(payload, at + 13);
    at += 21;
    const peerEpoch: PeerEpoch = { incarnation: text(), session: text(), admittedAt, starts };
    peers.set(id, {
      peerEpoch: (flags & KNOWN) === 0 ? null : peerEpoch,
      knowsUs: (flags & KNOWS_US) !== 0,
      isFounder: (flags & NOT_FOUNDER) === 0,
    });
  }
  return {
    replicaState: REPLICA_STATES[payload[0]! & ~JOINED]!,
    joined: (payload[0]! & JOINED) !== 0,
    fingerprint: { inodes: payload.readUIntBE(2, 3), creationTimes: payload.readUIntBE(5, 3) },
    admittedAt: readInt64(payload, 8),
    starts: readInt64(payload, 16),
    peers,
  };
}
