import { MqError, tryParseHostPort, writeInt64 } from '@raftmq/base';
import { raftAddressOf } from '../core/membership.js';
import { type NodeId } from '../core/types.js';
import { PEER_EPOCH_TEXT_SIZE_BYTES_MAX, type PeerEpoch } from '../log/peer-record.js';
import {
  ControlReader,
  FRAME_PREFIX_SIZE_BYTES,
  frameKind,
  newFrame,
  sealFrame,
  textSizeBytes,
  writeText,
} from './frame.js';

/** The protocol versions that a replica accepts. */
export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

const FIRST_VERSION: VersionRange = { min: 1, max: 1 };

/** The address that a replica advertises, and how up to date the log that names it is (R13). */
export interface Claim {
  /** `host:port` of the replica's Raft port in its log, or else in `peers`; '' if not advertised. */
  readonly address: string;
  /** Its current member address; '' from a witness, and from earlier builds. */
  readonly ownAddress: string;
  readonly lastTerm: number;
  readonly lastIndex: number;
  /** Whether the replica's log has a membership entry. */
  readonly hasMembershipEntry: boolean;
}

/** The claim of a replica that advertises no address. */
export const NO_CLAIM: Claim = {
  address: '',
  ownAddress: '',
  lastTerm: 0,
  lastIndex: 0,
  hasMembershipEntry: false,
};

/** Why a connecting peer is rejected. */
export interface Refusal {
  readonly reason: string;
  /** The peer was removed or replaced, and must shut down. */
  readonly permanent: boolean;
  /** A recovery removed it, so its data may have messages that no member has (R42). */
  readonly isExcluded?: boolean;
}

/** Signatures of {@link helloSignedText}; each is '' if the sender lacks its key. */
export interface HelloSignatures {
  /** With the cluster secret. */
  readonly signature: string;
  /** With the witness key: from a witness its own, and from a replica that of the receiver's ID. */
  readonly witnessSignature: string;
}

const UNSIGNED: HelloSignatures = { signature: '', witnessSignature: '' };

/** The handshake, sent as the first frame. Identifies the sender and the intended receiver. */
export interface Hello extends PeerEpoch, HelloSignatures {
  readonly cluster: string;
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly versionMin: number;
  readonly versionMax: number;
  /** `host:port` at which clients reach the sender; '' if not advertised. */
  readonly clientAddress: string;
  readonly claim: Claim;
  /** See {@link Identity.copyNote}. */
  readonly copyNote: string;
  /** The `host:port` that the sender has dialed; '' from earlier builds, which dial the logged one. */
  readonly calledAddress: string;
}

/** A hello with the result of its authentication. */
export interface CheckedHello extends Hello {
  /** The sender has the key or the certificate of a witness, so it may only vote (ADR 0112). */
  readonly isWitness: boolean;
}

/** Authenticates peers by signing and verifying the handshake. */
export interface HelloGuard {
  readonly sign: (signedText: string, peer: NodeId) => HelloSignatures;
  /**
   * @param address `host:port` of the connecting peer
   * @returns what the peer has proven to be, or why it is refused
   */
  readonly check: (
    hello: Hello,
    signedText: string,
    address: string,
  ) => 'replica' | 'witness' | Error;
}

/** Returns the text to sign. A signature is valid for one run of one replica and one receiver. */
export function helloSignedText(
  caller: Omit<Identity, 'nodeId'>,
  from: NodeId,
  to: NodeId,
): string {
  const { cluster, group, incarnation, session, clientAddress } = caller;
  return JSON.stringify([cluster, group, from, to, incarnation, session, clientAddress]);
}

/** The handshake response, which is the only message that the accepting side sends. */
export interface HelloResponse {
  /** '' if accepted; otherwise the reason and the fix. */
  readonly refused: string;
  /** See {@link Refusal.permanent}. */
  readonly permanent: boolean;
  /** See {@link Refusal.isExcluded}. */
  readonly isExcluded?: boolean;
  readonly incarnation: string;
  readonly session: string;
  readonly version: number;
  /**
   * Whether the sender's epoch was accepted. If not, the sender of the hello must recover (R22).
   */
  readonly known: boolean;
  /** Whether the responder has log entries. */
  readonly hasLog: boolean;
}

/** The identity of this replica. */
export interface Identity extends PeerEpoch {
  readonly cluster: string;
  readonly group: string;
  readonly nodeId: NodeId;
  /** As in {@link Hello}. */
  readonly clientAddress: string;
  /** Says that the data directory may be a copy, for the receiver's {@link HelloGuard}. Default: ''. */
  readonly copyNote?: string | undefined;
  /** Default: only version 1. */
  readonly versions?: VersionRange | undefined;
}

/** @returns the first frame of a connection from `self` to `to` */
export function encodeHello(
  self: Identity,
  to: NodeId,
  claim = NO_CLAIM,
  { signature, witnessSignature } = UNSIGNED,
  calledAddress = '',
): Buffer {
  const texts = [self.cluster, self.group, self.incarnation, self.session, self.clientAddress];
  const optional = [
    signature,
    self.copyNote ?? '',
    claim.ownAddress,
    calledAddress,
    witnessSignature,
  ];
  while (optional.at(-1) === '') optional.pop();
  const sizeBytes = 28 + textsSizeBytes(texts) + claimSizeBytes(claim) + textsSizeBytes(optional);
  const frame = newFrame(frameKind.hello, sizeBytes, 0);
  const { min, max } = self.versions ?? FIRST_VERSION;
  let at = FRAME_PREFIX_SIZE_BYTES;
  at = frame.writeUInt32BE(self.nodeId, at);
  at = frame.writeUInt32BE(to, at);
  at = frame.writeUInt16BE(min, at);
  at = frame.writeUInt16BE(max, at);
  at = writeInt64(frame, self.admittedAt, at);
  at = writeInt64(frame, self.starts, at);
  for (const text of texts) at = writeText(frame, text, at);
  at = writeClaim(frame, claim, at);
  for (const text of optional) at = writeText(frame, text, at);
  return sealFrame(frame);
}

/** @throws MqError BAD_REQUEST if the frame is not a hello */
export function decodeHello(kind: number, control: Buffer): Hello {
  if (kind !== frameKind.hello) throw new MqError('BAD_REQUEST', 'the first frame is not a hello');
  const reader = new ControlReader(control);
  const from = reader.uint32();
  const to = reader.uint32();
  const versionMin = reader.uint16();
  const versionMax = reader.uint16();
  const admittedAt = reader.number();
  const starts = reader.number();
  const cluster = reader.text();
  const group = reader.text();
  const incarnation = reader.text();
  const session = reader.text();
  const clientAddress = reader.text();
  const logged = readClaim(reader);
  const signature = reader.ended ? '' : reader.text();
  const copyNote = reader.ended ? '' : reader.text();
  const claim = { ...logged, ownAddress: readAddress(reader) };
  const calledAddress = readAddress(reader);
  const witnessSignature = reader.ended ? '' : reader.text();
  const peerEpoch = { incarnation, session, admittedAt, starts };
  return {
    cluster,
    group,
    from,
    to,
    versionMin,
    versionMax,
    clientAddress,
    claim,
    signature,
    witnessSignature,
    copyNote,
    calledAddress,
    ...peerEpoch,
  };
}

/** Validates a hello regardless of membership. Returns the reason to reject it, or null. */
export function refusalOf(hello: Hello, self: Identity): string | null {
  if (hello.cluster !== self.cluster)
    return `this is cluster "${self.cluster}", not "${hello.cluster}": check the cluster name and the peer addresses`;
  if (hello.group !== self.group)
    return `this is group "${self.group}", not "${hello.group}": check the peer addresses`;
  if (hello.to !== self.nodeId)
    return `this is node ${self.nodeId}, not ${hello.to}: check the peer addresses`;
  if (hello.from === self.nodeId)
    return `node ${hello.from} is this node: two processes have the same node id`;
  if (hello.session === '') return 'the session is empty';
  // Both are persisted in a record of fixed size.
  for (const text of [hello.incarnation, hello.session]) {
    if (Buffer.byteLength(text) > PEER_EPOCH_TEXT_SIZE_BYTES_MAX)
      return `an incarnation or a session is longer than ${PEER_EPOCH_TEXT_SIZE_BYTES_MAX} bytes`;
  }
  const { min, max } = self.versions ?? FIRST_VERSION;
  if (hello.versionMin > max || hello.versionMax < min) {
    return `VERSION_UNSUPPORTED: node ${hello.from} supports format versions ${hello.versionMin} to ${hello.versionMax}, and node ${self.nodeId} ${min} to ${max}: run the same version of RaftMQ on both, with data that this version supports`;
  }
  return null;
}

/** @returns the highest version that both ends support; valid only for an accepted hello */
export function commonVersion(hello: Hello, self: Identity): number {
  return Math.min(hello.versionMax, (self.versions ?? FIRST_VERSION).max);
}

/** Flag bits of the handshake response. */
const KNOWN = 1;
const HAS_LOG = 2;
const FOR_GOOD = 4;
const EXCLUDED = 8;

/** Encodes the response to a hello. */
export function encodeResponse(response: HelloResponse): Buffer {
  const texts = [response.refused, response.incarnation, response.session];
  const frame = newFrame(frameKind.response, 3 + textsSizeBytes(texts), 0);
  let at = frame.writeUInt16BE(response.version, FRAME_PREFIX_SIZE_BYTES);
  frame[at++] =
    (response.known ? KNOWN : 0) |
    (response.hasLog ? HAS_LOG : 0) |
    (response.permanent ? FOR_GOOD : 0) |
    (response.isExcluded === true ? EXCLUDED : 0);
  for (const text of texts) at = writeText(frame, text, at);
  return sealFrame(frame);
}

/** @throws MqError BAD_REQUEST if the frame is not a handshake response */
export function decodeResponse(kind: number, control: Buffer): HelloResponse {
  if (kind !== frameKind.response)
    throw new MqError('BAD_REQUEST', 'expected a response to the hello');
  const reader = new ControlReader(control);
  const version = reader.uint16();
  const flags = reader.byte();
  const known = (flags & KNOWN) !== 0;
  const hasLog = (flags & HAS_LOG) !== 0;
  const permanent = (flags & FOR_GOOD) !== 0;
  const refused = reader.text();
  const incarnation = reader.text();
  return {
    refused,
    permanent,
    ...((flags & EXCLUDED) !== 0 && { isExcluded: true }),
    incarnation,
    session: reader.text(),
    version,
    known,
    hasLog,
  };
}

/** Encodes the notice, for an open connection, that this replica was admitted or has moved. */
export function encodeReplicaState(admittedAt: number, claim = NO_CLAIM): Buffer {
  const sizeBytes = 8 + claimSizeBytes(claim) + textSizeBytes(claim.ownAddress);
  const frame = newFrame(frameKind.replicaState, sizeBytes, 0);
  const at = writeClaim(frame, claim, writeInt64(frame, admittedAt, FRAME_PREFIX_SIZE_BYTES));
  writeText(frame, claim.ownAddress, at);
  return sealFrame(frame);
}

/** @throws MqError BAD_REQUEST */
export function decodeReplicaState(control: Buffer): Pick<Hello, 'admittedAt' | 'claim'> {
  const reader = new ControlReader(control);
  const admittedAt = reader.number();
  return { admittedAt, claim: { ...readClaim(reader), ownAddress: readAddress(reader) } };
}

function claimSizeBytes({ address }: Claim): number {
  return 17 + textSizeBytes(address);
}

function writeClaim(frame: Buffer, claim: Claim, from: number): number {
  let at = writeInt64(frame, claim.lastTerm, from);
  at = writeInt64(frame, claim.lastIndex, at);
  frame[at++] = claim.hasMembershipEntry ? 1 : 0;
  return writeText(frame, claim.address, at);
}

function readClaim(reader: ControlReader): Omit<Claim, 'ownAddress'> {
  const lastTerm = reader.number();
  const lastIndex = reader.number();
  const hasMembershipEntry = reader.byte() !== 0;
  return { address: readAddress(reader), lastTerm, lastIndex, hasMembershipEntry };
}

/** @returns '' at the end of the frame */
function readAddress(reader: ControlReader): string {
  const address = reader.ended ? '' : reader.text();
  // This node may dial the address later.
  if (address !== '' && tryParseHostPort(raftAddressOf(address)) === null)
    throw new MqError('BAD_REQUEST', 'the address of the peer is not host:port');
  return address;
}

function textsSizeBytes(texts: readonly string[]): number {
  let size = 0;
  for (const text of texts) size += textSizeBytes(text);
  return size;
}
