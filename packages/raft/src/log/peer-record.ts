import { assert, readInt64, writeInt64 } from '@raftmq/base';
import { type NodeId } from '../core/types.js';
import { type TwoSlotFormat } from './two-slot-file.js';

/** Who a replica is, as far as its group has to know (R22). */
export interface PeerEpoch {
  /** Random, made with the data directory. */
  readonly incarnation: string;
  /** Index of the entry with which a leader admitted it; 0 when it never had to recover. */
  readonly admittedAt: number;
  /** How often a process was started on this data directory. */
  readonly starts: number;
  /** Random, of one run of a process. */
  readonly session: string;
}

/**
 * `peers-a` and `peers-b`, two slots (see {@link TwoSlotFormat}) with this payload:
 *
 *   offset size field
 *        0    1 standing: 0 new, 1 takes part, 2 recovering, 3 dismissed; plus 128 when it joined a group that had begun
 *        1    1 count of peers
 *        2    3 inodes of the two files, summed up; 0 = not noted
 *        5    3 the same of the times when they were made; 0 = not known
 *        8    8 admittedAt
 *       16    8 starts
 *       24      per peer: id 4, flags 1 (1 = it knows us, 2 = we know it, 4 = no founder), admittedAt 8, starts 8,
 *               incarnation and session, each with its length in 1 byte in front
 */
export const FORMAT: TwoSlotFormat = {
  names: ['peers-a', 'peers-b'],
  magic: 0x524d5150,
  formatVersion: 1,
  payloadSizeBytes: 2028,
  content: 'what is known of the peers',
  missingAdvice:
    'But this replica has met its peers before: without this knowledge it could vote for one that lost its disk. ' +
    'Restore the directory, or start this replica with an empty data directory.',
  damagedAdvice:
    'Without this knowledge this replica could vote for one that lost its disk. Restore the directory, or start this ' +
    'replica with an empty data directory.',
};
const REPLICA_STATES = ['new', 'takes-part', 'recovering', 'dismissed'] as const;
const KNOWS_US = 1;
const KNOWN = 2;
const LATER = 4;
const JOINED = 128;
/** Longest incarnation or session, in bytes of UTF-8. */
export const PEER_EPOCH_TEXT_SIZE_BYTES_MAX = 64;
const PEER_SIZE_BYTES_MAX = 23 + 2 * PEER_EPOCH_TEXT_SIZE_BYTES_MAX;

export type ReplicaState = (typeof REPLICA_STATES)[number];

/** Where the two files lie, in three bytes each; 0 = not known. */
export interface Place {
  readonly inodes: number;
  readonly made: number;
}

export interface Peer {
  /** The group began with it, and with this replica. */
  readonly isFounder: boolean;
  peerEpoch: PeerEpoch | null;
  /** It has this replica, as it is now, on its disk. */
  knowsUs: boolean;
}

/** All that a peer book keeps. */
export interface PeerRecord {
  readonly replicaState: ReplicaState;
  /** This replica is none of those that the group began with. */
  readonly joined: boolean;
  readonly place: Place;
  readonly admittedAt: number;
  readonly starts: number;
  readonly peers: ReadonlyMap<NodeId, Peer>;
}

/** Thirteen peers fit whatever their names are. Those beyond the room are left out, and met anew after a restart. */
export function encodePeerRecord(record: PeerRecord): Buffer {
  const payload = Buffer.alloc(FORMAT.payloadSizeBytes);
  payload[0] = REPLICA_STATES.indexOf(record.replicaState) | (record.joined ? JOINED : 0);
  payload.writeUIntBE(record.place.inodes, 2, 3);
  payload.writeUIntBE(record.place.made, 5, 3);
  let at = writeInt64(payload, record.admittedAt, 8);
  at = writeInt64(payload, record.starts, at);
  for (const [id, { peerEpoch, knowsUs, isFounder }] of record.peers) {
    if (at + PEER_SIZE_BYTES_MAX > payload.length) break;
    payload[1]!++;
    at = payload.writeUInt32BE(id, at);
    payload[at++] =
      (knowsUs ? KNOWS_US : 0) | (peerEpoch === null ? 0 : KNOWN) | (isFounder ? 0 : LATER);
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
      isFounder: (flags & LATER) === 0,
    });
  }
  return {
    replicaState: REPLICA_STATES[payload[0]! & ~JOINED]!,
    joined: (payload[0]! & JOINED) !== 0,
    place: { inodes: payload.readUIntBE(2, 3), made: payload.readUIntBE(5, 3) },
    admittedAt: readInt64(payload, 8),
    starts: readInt64(payload, 16),
    peers,
  };
}
