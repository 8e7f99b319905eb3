/* Both sides of the calls with which replicas copy archive files. */

import { type ArchiveFileInfo } from '@raftmq/broker-store';
import {
  BinaryReader,
  BinaryWriter,
  readFileInfo,
  writeFileInfo,
} from '@raftmq/broker-store/schema';
import { type peerProto, type UnaryHandlers } from '@raftmq/rpc';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import {
  type ObjectCheck,
  type ObjectHealth,
  type ObjectHealthOptions,
  type ObjectState,
} from './bucket/object-health.js';
import { type ArchiveLoss } from './archive-loss.js';
import { type ArchiveSync } from './archive-sync.js';
import { type ArchivePeers } from './fetch/options.js';

const READ_TIMEOUT_MS = 20_000;
const LIST_TIMEOUT_MS = 5_000;
const GAPS_TIMEOUT_MS = 1_000;
/** The replica downloads a whole object. */
const CHECK_TIMEOUT_MS = 60_000;

export function archivePeers(peers: Pick<PeerCalls, 'ask'>): ArchivePeers {
  return {
    read: async (nodeId, request) =>
      (await peers.ask(nodeId, 'ReadArchivePart', request, READ_TIMEOUT_MS))?.content ?? null,
    gaps: async (nodeId, filesOnly = false) =>
      (await peers.ask(nodeId, 'ListArchiveGaps', { filesOnly }, GAPS_TIMEOUT_MS))?.gaps ?? null,
    files: async (nodeId, fromPosition) => {
      const listing = await peers.ask(
        nodeId,
        'ListArchiveFiles',
        { fromPosition },
        LIST_TIMEOUT_MS,
      );
      return listing && { ...listing, files: decodeFiles(listing.files) };
    },
    inputs: async (nodeId, request) => {
      const listing = await peers.ask(nodeId, 'ListRepairInputs', request, LIST_TIMEOUT_MS);
      return listing && { ...listing, files: decodeFiles(listing.files) };
    },
    entries: async (nodeId, request) =>
      (await peers.ask(nodeId, 'ReadLogEntries', request, READ_TIMEOUT_MS))?.frames ?? null,
    verifyLog: (nodeId, range) => peers.ask(nodeId, 'VerifyLog', range, READ_TIMEOUT_MS),
    hold: async (nodeId, files) =>
      (await peers.ask(nodeId, 'HoldArchiveFiles', { files: encodeFiles(files) }, GAPS_TIMEOUT_MS))
        ?.isHeld ?? null,
  };
}

export function objectChecks(peers: Pick<PeerCalls, 'ask'>): ObjectHealthOptions['ask'] {
  return async (nodeId, check) => {
    const timeoutMs = check.purpose === 'lookup' ? GAPS_TIMEOUT_MS : CHECK_TIMEOUT_MS;
    const response = await peers.ask(nodeId, 'CheckArchiveObject', check, timeoutMs);
    return (response?.state ?? 'unknown') as ObjectState;
  };
}

export function archiveHandlers(loops: {
  sync: ArchiveSync;
  loss: ArchiveLoss;
  s3: { health: ObjectHealth };
}): UnaryHandlers<peerProto.Peer> {
  const { sync, loss } = loops;
  return {
    ReadArchivePart: {
      unary: async (request) => {
        const part = request.part === 'index' ? 'index' : 'data';
        return { content: (await sync.serve({ ...request, part })) ?? Buffer.alloc(0) };
      },
    },
    CheckArchiveObject: {
      unary: async (request) => {
        const part = request.part === 'index' ? 'index' : 'data';
        const purpose = request.purpose as ObjectCheck['purpose'];
        return { state: await loops.s3.health.serve({ ...request, part, purpose }) };
      },
    },
    KeepPartialCopies: { unary: ({ ranges }) => loss.keepPartialCopies(ranges).then(() => ({})) },
    ListArchiveFiles: {
      unary: ({ fromPosition }) => {
        const listing = sync.listFiles(fromPosition);
        return { ...listing, files: encodeFiles(listing.files) };
      },
    },
    ListRepairInputs: {
      unary: (request) => {
        const listing = sync.listInputs(request);
        return { ...listing, files: encodeFiles(listing.files) };
      },
    },
    ReadLogEntries: { unary: async (request) => ({ frames: await sync.readEntries(request) }) },
    VerifyLog: { unary: (range) => sync.verifyLog(range) },
    HoldArchiveFiles: { unary: ({ files }) => ({ isHeld: sync.holdFiles(decodeFiles(files)) }) },
    ListArchiveGaps: { unary: ({ filesOnly }) => ({ gaps: sync.gaps(filesOnly) }) },
  };
}

function encodeFiles(files: readonly ArchiveFileInfo[]): Buffer {
  const writer = new BinaryWriter();
  writer.varint(files.length);
  for (const file of files) writeFileInfo(writer, file);
  return writer.finish();
}

function decodeFiles(bytes: Buffer): ArchiveFileInfo[] {
  const reader = new BinaryReader(bytes, 0, bytes.length, 'a list of archive files');
  return Array.from({ length: reader.count(1) }, () => readFileInfo(reader));
}
