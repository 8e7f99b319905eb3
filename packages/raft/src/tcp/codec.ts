import { isMqError, MqError, writeInt64 } from '@raftmq/base';
import { ENTRY_SIZE_BYTES_MAX, readEntry, type Entry } from '../core/entry.js';
import {
  type Admission,
  type AppendPart,
  type AppendRequest,
  type AppendResponse,
  type PeerMessage,
  type RepairRequest,
  type RepairResponse,
  type StateBlock,
  type StateRequest,
  type TimeoutNow,
  type VoteRequest,
  type VoteResponse,
  type WitnessRequest,
  type WitnessResponse,
} from '../core/types.js';
import {
  ControlReader,
  FRAME_PREFIX_SIZE_BYTES,
  frameKind,
  malformed,
  newFrame,
  sealFrame,
  type BodyPart,
} from './frame.js';

/** Maximum number of entries in one request. */
const APPEND_ENTRIES_MAX = 65_536;

const NONE: readonly BodyPart[] = [];

/** Every message starts with from (4), to (4) and term (8). */
const ROUTED_SIZE_BYTES = 16;

/** Sizes of the control parts as this version writes them. */
const controlSizeBytes = {
  'vote-request': ROUTED_SIZE_BYTES + 17,
  'vote-response': ROUTED_SIZE_BYTES + 9,
  'append-request': ROUTED_SIZE_BYTES + 61,
  'append-part': ROUTED_SIZE_BYTES + 69,
  'append-response': ROUTED_SIZE_BYTES + 65,
  'timeout-now': ROUTED_SIZE_BYTES,
  admission: ROUTED_SIZE_BYTES + 16,
  'state-request': ROUTED_SIZE_BYTES + 20,
  'state-block': ROUTED_SIZE_BYTES + 21,
  'repair-request': ROUTED_SIZE_BYTES + 48,
  'repair-response': ROUTED_SIZE_BYTES + 18,
  'witness-request': ROUTED_SIZE_BYTES + 40,
  'witness-response': ROUTED_SIZE_BYTES + 40,
} as const satisfies Record<PeerMessage['kind'], number>;

/** Flag bits of vote messages and append responses. */
const PRE = 1;
const TRANSFER = 2;
const GRANTED = 2;
const SUCCESS = 1;
/** Flag bit of vote messages and append responses. */
const LOG_UNVERIFIED = 4;
/** Flag bit of vote responses. */
const OUTDATED = 8;
/** Flag bit of append requests. */
const NEEDS_INSTALL = 1;
const BLOCK_OUTCOMES = ['more', 'end', 'unknown'] as const satisfies StateBlock['outcome'][];
const REPAIR_OUTCOMES = [
  'entries',
  'damaged',
  'deleted',
  'absent',
  'unknown',
] as const satisfies RepairResponse['outcome'][];

const KINDS_WITH_BODY: ReadonlySet<number> = new Set([
  frameKind['append-request'],
  frameKind['append-part'],
  frameKind['state-block'],
  frameKind['repair-response'],
]);

/** Bytes of a message on the wire, its body included. Exact. */
export function messageSizeBytes(message: PeerMessage): number {
  return FRAME_PREFIX_SIZE_BYTES + controlSizeBytes[message.kind] + bodySizeBytes(message);
}

/** Encodes the head of a message's frame. The buffers from {@link bodyOf} follow it unchanged. */
export function encodeHead(message: PeerMessage): Buffer {
  const { kind } = message;
  const head = newFrame(frameKind[kind], controlSizeBytes[kind], bodySizeBytes(message));
  head.writeUInt32BE(message.from, FRAME_PREFIX_SIZE_BYTES);
  head.writeUInt32BE(message.to, FRAME_PREFIX_SIZE_BYTES + 4);
  const at = writeInt64(head, message.term, FRAME_PREFIX_SIZE_BYTES + 8);
  switch (kind) {
    case 'vote-request':
      writeVoteRequest(head, message, at);
      break;
    case 'vote-response':
      head[at] =
        (message.pre ? PRE : 0) |
        (message.granted ? GRANTED : 0) |
        (message.logUnverified ? LOG_UNVERIFIED : 0) |
        (message.isOutdated === true ? OUTDATED : 0);
      writeInt64(head, message.wallMs, at + 1);
      break;
    case 'append-request':
    case 'append-part':
      writeAppendRequest(head, message, at);
      break;
    case 'append-response':
      writeAppendResponse(head, message, at);
      break;
    case 'timeout-now':
      break;
    case 'admission':
      writeInt64(head, message.index, writeInt64(head, message.recovery, at));
      break;
    case 'state-request':
      writeStateRequest(head, message, at);
      break;
    case 'state-block':
      writeStateBlock(head, message, at);
      break;
    case 'repair-request':
      writeRepairRequest(head, message, at);
      break;
    case 'repair-response':
      head[at] = REPAIR_OUTCOMES.indexOf(message.outcome);
      writeNumbers(head, [message.id, message.nextIndex], at + 1);
      head[at + 17] = Number(message.isLeader);
      break;
    case 'witness-request':
      writeWitnessMessage(head, message, [message.index, message.admits], at);
      break;
    case 'witness-response':
      writeWitnessMessage(head, message, [(message.soleId ?? -1) + 1, message.recovery], at);
      break;
  }
  return sealFrame(head);
}

/**
 * Decodes a message. Its entries are views of `body` with verified checksums. They follow
 * `prevIndex` without a gap, and their terms neither decrease nor exceed the message's term.
 * @throws MqError BAD_REQUEST for malformed bytes; VERSION_UNSUPPORTED for an unknown kind of
 *   message or entry (R32)
 */
export function decodeMessage(kind: number, control: Buffer, body: Buffer): PeerMessage {
  if (body.length > 0 && !KINDS_WITH_BODY.has(kind)) throw malformed(`kind ${kind} has no body`);
  const reader = new ControlReader(control);
  switch (kind) {
    case frameKind['vote-request']:
      return readVoteRequest(reader);
    case frameKind['vote-response']:
      return readVoteResponse(reader);
    case frameKind['append-request']:
      return readAppendRequest(reader, body);
    case frameKind['append-part']:
      return readAppendPart(reader, body);
    case frameKind['append-response']:
      return readAppendResponse(reader);
    case frameKind['timeout-now']:
      return readTimeoutNow(reader);
    case frameKind.admission:
      return readAdmission(reader);
    case frameKind['state-request']:
      return readStateRequest(reader);
    case frameKind['state-block']:
      return readStateBlock(reader, body);
    case frameKind['repair-request']:
      return readRepairRequest(reader);
    case frameKind['repair-response']:
      return readRepairResponse(reader, body);
    case frameKind['witness-request']:
      return readWitnessRequest(reader);
    case frameKind['witness-response']:
      return readWitnessResponse(reader);
    case frameKind.hello:
      throw new MqError('BAD_REQUEST', 'a second hello on one connection');
    default:
      throw new MqError(
        'VERSION_UNSUPPORTED',
        `message kind ${kind}: the peer speaks a newer protocol; upgrade this node`,
      );
  }
}

/** Returns the body of a message: entry frames, or snapshot data. */
export function bodyOf(message: PeerMessage): readonly BodyPart[] {
  if (message.kind === 'append-request' || message.kind === 'append-part') return message.entries;
  const hasBytes = message.kind === 'state-block' || message.kind === 'repair-response';
  return hasBytes && message.body.length > 0 ? [{ frame: message.body }] : NONE;
}

function bodySizeBytes(message: PeerMessage): number {
  let size = 0;
  for (const { frame } of bodyOf(message)) size += frame.length;
  return size;
}

function writeVoteRequest(head: Buffer, message: VoteRequest, at: number): void {
  at = writeInt64(head, message.lastIndex, at);
  at = writeInt64(head, message.lastTerm, at);
  head[at] =
    (message.pre ? PRE : 0) |
    (message.transfer ? TRANSFER : 0) |
    (message.logUnverified ? LOG_UNVERIFIED : 0);
}

function writeAppendRequest(head: Buffer, message: AppendRequest | AppendPart, at: number): void {
  at = writeInt64(head, message.prevIndex, at);
  at = writeInt64(head, message.prevTerm, at);
  at = writeInt64(head, message.commitIndex, at);
  at = head.writeDoubleBE(message.sentAtMs, at);
  at = writeInt64(head, message.readRound, at);
  at = head.writeUInt32BE(message.entries.length, at);
  head[at++] = message.needsInstall ? NEEDS_INSTALL : 0;
  at = writeInt64(head, message.sentBytes, at);
  if (message.kind === 'append-part') {
    const [{ offset, entrySizeBytes }] = message.entries;
    at = head.writeUInt32BE(entrySizeBytes, head.writeUInt32BE(offset, at));
  }
  writeInt64(head, message.wallMs, at);
}

function writeAppendResponse(head: Buffer, message: AppendResponse, at: number): void {
  at = writeInt64(head, message.matchIndex, at);
  at = writeInt64(head, message.conflictTerm, at);
  at = writeInt64(head, message.conflictFirstIndex, at);
  at = writeInt64(head, message.lastIndex, at);
  at = head.writeDoubleBE(message.sentAtMs, at);
  at = writeInt64(head, message.readRound, at);
  at = writeInt64(head, message.recovery, at);
  head[at++] = (message.success ? SUCCESS : 0) | (message.logUnverified ? LOG_UNVERIFIED : 0);
  writeInt64(head, message.sentBytes, at);
}

function writeStateRequest(head: Buffer, message: StateRequest, at: number): void {
  at = head.writeUInt32BE(message.block, writeInt64(head, message.transfer, at));
  head.writeUInt32BE(message.sizeBytesMax, head.writeUInt32BE(message.offset, at));
}

function writeStateBlock(head: Buffer, message: StateBlock, at: number): void {
  at = head.writeUInt32BE(message.block, writeInt64(head, message.transfer, at));
  head[at++] = BLOCK_OUTCOMES.indexOf(message.outcome);
  head.writeUInt32BE(message.offset, head.writeUInt32BE(message.blockSizeBytes, at));
}

function writeRepairRequest(head: Buffer, message: RepairRequest, at: number): void {
  const { id, fromIndex, throughIndex, anchorIndex, anchorTerm } = message;
  at = writeNumbers(head, [id, fromIndex, throughIndex, anchorIndex, anchorTerm], at);
  head.writeUInt32BE(message.sizeBytesMax, head.writeUInt32BE(message.offset, at));
}

function writeWitnessMessage(
  head: Buffer,
  { sentAtMs, readRound, sequence }: WitnessRequest | WitnessResponse,
  more: readonly number[],
  at: number,
): void {
  writeNumbers(head, [readRound, sequence, ...more], head.writeDoubleBE(sentAtMs, at));
}

/** @returns the offset after the numbers */
function writeNumbers(head: Buffer, numbers: readonly number[], from: number): number {
  return numbers.reduce((at, value) => writeInt64(head, value, at), from);
}

function readWitnessRequest(reader: ControlReader): WitnessRequest {
  const shared = readWitnessMessage(reader);
  return { kind: 'witness-request', ...shared, index: reader.number(), admits: reader.number() };
}

function readWitnessResponse(reader: ControlReader): WitnessResponse {
  const shared = readWitnessMessage(reader);
  const sole = reader.number();
  const soleId = sole === 0 ? null : sole - 1;
  return { kind: 'witness-response', ...shared, soleId, recovery: reader.number() };
}

function readWitnessMessage(
  reader: ControlReader,
): Omit<WitnessRequest, 'kind' | 'index' | 'admits'> {
  return {
    from: reader.uint32(),
    to: reader.uint32(),
    term: reader.number(),
    sentAtMs: reader.double(),
    readRound: reader.number(),
    sequence: reader.number(),
  };
}

function readVoteRequest(reader: ControlReader): VoteRequest {
  const from = reader.uint32();
  const to = reader.uint32();
  const term = reader.number();
  const lastIndex = reader.number();
  const lastTerm = reader.number();
  const flags = reader.byte();
  const pre = (flags & PRE) !== 0;
  const transfer = (flags & TRANSFER) !== 0;
  const logUnverified = (flags & LOG_UNVERIFIED) !== 0;
  return {
    kind: 'vote-request',
    from,
    to,
    term,
    pre,
    lastIndex,
    lastTerm,
    transfer,
    logUnverified,
  };
}

function readVoteResponse(reader: ControlReader): VoteResponse {
  const from = reader.uint32();
  const to = reader.uint32();
  const term = reader.number();
  const flags = reader.byte();
  const pre = (flags & PRE) !== 0;
  const granted = (flags & GRANTED) !== 0;
  const logUnverified = (flags & LOG_UNVERIFIED) !== 0;
  return {
    kind: 'vote-response',
    from,
    to,
    term,
    pre,
    granted,
    logUnverified,
    ...((flags & OUTDATED) !== 0 && { isOutdated: true }),
    wallMs: reader.number(),
  };
}

function readAppendRequest(reader: ControlReader, body: Buffer): AppendRequest {
  const [request, entryCount] = readFromLeader(reader);
  request.entries = readEntries(
    body,
    entryCount,
    request.prevIndex,
    request.prevTerm,
    request.term,
  );
  request.wallMs = reader.number();
  return request;
}

/** The entry's checksum is verified after reassembly. */
function readAppendPart(reader: ControlReader, frame: Buffer): AppendPart {
  const [head, entryCount] = readFromLeader(reader);
  const offset = reader.uint32();
  const entrySizeBytes = reader.uint32();
  const wallMs = reader.number();
  if (entryCount !== 1 || entrySizeBytes > ENTRY_SIZE_BYTES_MAX)
    throw malformed('an entry part with an invalid entry count or size');
  if (frame.length === 0 || offset + frame.length > entrySizeBytes)
    throw malformed('an entry part outside the bounds of its entry');
  return { ...head, kind: 'append-part', wallMs, entries: [{ offset, entrySizeBytes, frame }] };
}

/** @returns the request without its entries and group time, and the entry count */
function readFromLeader(
  reader: ControlReader,
): [request: { -readonly [K in keyof AppendRequest]: AppendRequest[K] }, entryCount: number] {
  const from = reader.uint32();
  const to = reader.uint32();
  const term = reader.number();
  const prevIndex = reader.number();
  const prevTerm = reader.number();
  const commitIndex = reader.number();
  const sentAtMs = reader.double();
  const readRound = reader.number();
  const entryCount = reader.uint32();
  const flags = reader.byte();
  const needsInstall = (flags & NEEDS_INSTALL) !== 0;
  const sentBytes = reader.number();
  return [
    {
      kind: 'append-request',
      from,
      to,
      term,
      prevIndex,
      prevTerm,
      commitIndex,
      sentAtMs,
      readRound,
      needsInstall,
      sentBytes,
      wallMs: 0,
      entries: [],
    },
    entryCount,
  ];
}

function readEntries(
  body: Buffer,
  entryCount: number,
  prevIndex: number,
  prevTerm: number,
  term: number,
): Entry[] {
  if (entryCount > APPEND_ENTRIES_MAX)
    throw new MqError('BAD_REQUEST', 'too many entries in one append');
  const entries: Entry[] = [];
  let lastTerm = prevTerm;
  let at = 0;
  for (let i = 1; i <= entryCount; i++) {
    const index = prevIndex + i;
    const entry = readValidEntry(body.subarray(at), index);
    if (entry.index !== index)
      throw new MqError('BAD_REQUEST', `received entry ${entry.index}, expected entry ${index}`);
    if (entry.term < lastTerm || entry.term > term)
      throw new MqError(
        'BAD_REQUEST',
        `entry ${index} has term ${entry.term}, expected a term between ${lastTerm} and ${term}`,
      );
    lastTerm = entry.term;
    at += entry.frame.length;
    entries.push(entry);
  }
  if (at !== body.length) throw malformed('trailing bytes after the last entry');
  return entries;
}

/** Reports any decoding failure as the sender's error, so a bad frame cannot crash this process. */
function readValidEntry(bytes: Buffer, index: number): Entry {
  let entry: Entry | null;
  try {
    entry = readEntry(bytes);
  } catch (error) {
    if (isMqError(error)) throw error;
    entry = null;
  }
  if (entry === null) throw new MqError('BAD_REQUEST', `entry ${index} is damaged`);
  return entry;
}

function readAppendResponse(reader: ControlReader): AppendResponse {
  const from = reader.uint32();
  const to = reader.uint32();
  const term = reader.number();
  const matchIndex = reader.number();
  const conflictTerm = reader.number();
  const conflictFirstIndex = reader.number();
  const lastIndex = reader.number();
  const sentAtMs = reader.double();
  const readRound = reader.number();
  const recovery = reader.number();
  const flags = reader.byte();
  const success = (flags & SUCCESS) !== 0;
  const logUnverified = (flags & LOG_UNVERIFIED) !== 0;
  const sentBytes = reader.number();
  return {
    kind: 'append-response',
    from,
    to,
    term,
    success,
    matchIndex,
    conflictTerm,
    conflictFirstIndex,
    lastIndex,
    sentBytes,
    sentAtMs,
    readRound,
    recovery,
    logUnverified,
  };
}

function readTimeoutNow(reader: ControlReader): TimeoutNow {
  return {
    kind: 'timeout-now',
    from: reader.uint32(),
    to: reader.uint32(),
    term: reader.number(),
  };
}

function readAdmission(reader: ControlReader): Admission {
  return {
    kind: 'admission',
    from: reader.uint32(),
    to: reader.uint32(),
    term: reader.number(),
    recovery: reader.number(),
    index: reader.number(),
  };
}

function readStateRequest(reader: ControlReader): StateRequest {
  return {
    kind: 'state-request',
    from: reader.uint32(),
    to: reader.uint32(),
    term: reader.number(),
    transfer: reader.number(),
    block: reader.uint32(),
    offset: reader.uint32(),
    sizeBytesMax: reader.uint32(),
  };
}

/** The snapshot inbox verifies the block's checksum. */
function readStateBlock(reader: ControlReader, body: Buffer): StateBlock {
  const from = reader.uint32();
  const to = reader.uint32();
  const term = reader.number();
  const transfer = reader.number();
  const block = reader.uint32();
  const outcome = BLOCK_OUTCOMES[reader.byte()];
  if (outcome === undefined) throw malformed('a snapshot block has an unknown outcome');
  const blockSizeBytes = reader.uint32();
  const offset = reader.uint32();
  const isPiece = offset + body.length <= blockSizeBytes && (body.length > 0 || offset === 0);
  if (!isPiece) throw malformed('a snapshot piece outside the bounds of its block');
  const place = { transfer, block, outcome, blockSizeBytes, offset };
  return { kind: 'state-block', from, to, term, ...place, body };
}

function readRepairRequest(reader: ControlReader): RepairRequest {
  const request: RepairRequest = {
    kind: 'repair-request',
    from: reader.uint32(),
    to: reader.uint32(),
    term: reader.number(),
    id: reader.number(),
    fromIndex: reader.number(),
    throughIndex: reader.number(),
    anchorIndex: reader.number(),
    anchorTerm: reader.number(),
    offset: reader.uint32(),
    sizeBytesMax: reader.uint32(),
  };
  const { fromIndex, throughIndex, anchorIndex } = request;
  if (fromIndex < 1 || throughIndex < fromIndex || anchorIndex < throughIndex)
    throw malformed('a repair request with an invalid range');
  return request;
}

/** The requester verifies the checksums of the entries. */
function readRepairResponse(reader: ControlReader, body: Buffer): RepairResponse {
  const routed = { from: reader.uint32(), to: reader.uint32(), term: reader.number() };
  const outcome = REPAIR_OUTCOMES[reader.byte()];
  if (outcome === undefined) throw malformed('a repair response has an unknown outcome');
  const id = reader.number();
  const nextIndex = reader.number();
  const isLeader = !reader.ended && reader.byte() !== 0;
  return { kind: 'repair-response', ...routed, id, outcome, nextIndex, isLeader, body };
}
