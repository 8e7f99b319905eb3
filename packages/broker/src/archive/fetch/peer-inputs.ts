/*
 * Both sides of the leader's search for records of a file that no source has intact. Another replica
 * may have them in older files or in its log, and be unable to lead: it is a slave, or needs a snapshot.
 */

import { MqError } from '@raftmq/base';
import { type PeerSource, type PositionRange, type ReadCopy } from '@raftmq/broker-store';
import { entryEnd, isPromotedSince, type Entry, type NodeId } from '@raftmq/raft';
import { filesWithin, intactRanges } from '../write/repairs.js';
import { type InputListing, type InputRequest, type SyncContext } from './options.js';

/**
 * What the other members have within a range. The reads throw like this function.
 * @throws MqError ARCHIVE_UNAVAILABLE if a member does not respond
 */
export async function peerInputsOf(
  { driver, peers, state }: Pick<SyncContext, 'driver' | 'peers' | 'state'>,
  { name, fromPosition, endPosition }: PositionRange & { readonly name: string },
): Promise<PeerSource[]> {
  const { id: ownId, members, term } = driver.status();
  const inputs: PeerSource[] = [];
  for (const { id } of members.filter((member) => member.id !== ownId)) {
    const listing = await responseOf(
      id,
      peers.inputs(id, { term, entryTerm: 0, fromPosition, endPosition }),
    );
    for (const file of listing.files) {
      // A local copy of an older file can have damage that no read has found.
      if (file.name === name) continue;
      const read: ReadCopy = (at, bytesMax) =>
        responseOf(id, peers.read(id, { name: file.name, part: 'data', at, bytesMax, copy: 0 }));
      inputs.push({
        ...rangeOf(file),
        name: file.name,
        hasLoss: file.hasLoss,
        sizeBytes: file.data.sizeBytes,
        read,
      });
    }
    for (const range of listing.logRanges.flatMap((one) => state.tables.terms.split(one))) {
      const request = { ...range, term, entryTerm: range.term };
      const read: ReadCopy = (at) =>
        responseOf(id, peers.entries(id, { ...request, fromPosition: range.fromPosition + at }));
      const sizeBytes = range.endPosition - range.fromPosition;
      inputs.push({ ...rangeOf(range), name: null, hasLoss: false, sizeBytes, read });
    }
  }
  return inputs;
}

/** The local files and the intact log within a range. */
export function listInputs(context: SyncContext, request: InputRequest): InputListing {
  const { archive, log } = context;
  if (!sharesHistory(context, request)) return { files: [], logRanges: [] };
  const files = filesWithin(archive, request);
  const endPosition = Math.min(request.endPosition, log.endPosition);
  return { files, logRanges: intactRanges(log, { ...request, endPosition }) };
}

/** The frames of the next committed entries of a range; empty if there is none. */
export async function readEntries(context: SyncContext, request: InputRequest): Promise<Buffer> {
  const { log, limits } = context;
  const endPosition = Math.min(request.endPosition, request.fromPosition + limits.chunkBytes);
  const frames: Buffer[] = [];
  for (let at = request.fromPosition; at < endPosition && sharesHistory(context, request);) {
    // The log records the damage that makes a read fail.
    const entry = await log.entryAt(at).catch(() => null);
    if (entry?.position !== at || !isCommitted(context, request, entry)) break;
    frames.push(entry.frame);
    at = entryEnd(entry);
  }
  return Buffer.concat(frames);
}

/** A replica that waits for a snapshot may have entries without knowing that they are committed. */
function isCommitted({ state }: SyncContext, { entryTerm }: InputRequest, entry: Entry): boolean {
  return entryTerm === 0 ? entry.index <= state.appliedIndex : entry.term === entryTerm;
}

/**
 * An old master has other messages at the same positions. An older term alone is no sign of that: a
 * replica with a hole in its log keeps its term.
 */
function sharesHistory({ driver }: SyncContext, { term }: InputRequest): boolean {
  const ownTerm = driver.status().term;
  return !isPromotedSince(ownTerm, term) && !isPromotedSince(term, ownTerm);
}

function rangeOf({ fromPosition, endPosition }: PositionRange): PositionRange {
  return { fromPosition, endPosition };
}

async function responseOf<T>(id: NodeId, call: Promise<T | null>): Promise<T> {
  const response = await call;
  if (response !== null) return response;
  throw new MqError(
    'ARCHIVE_UNAVAILABLE',
    `replica ${id} does not respond, and may have the messages in its log or in older archive files: start it`,
  );
}
