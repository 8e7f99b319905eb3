import { isMqError, MqError, readUInt32, Slicer, systemClock } from '@raftmq/base';
import { type CommitLog, type ConsumeQueueStore } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import {
  ENTRY_HEADER_SIZE_BYTES,
  entryEnd,
  entryType,
  type DamagedRange,
  type Entry,
  type PeerRegistry,
  type RaftDriver,
} from '@raftmq/raft';
import { type peerProto } from '@raftmq/rpc';
import { type Checkpoints } from '../../state/checkpoints.js';
import { decodeCommand, isCommandOfKind } from '../../state/commands/index.js';
import { type OffsetRange } from '../../state/lost-entries.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type Tables } from '../../state/tables/tables.js';
import { type SnapshotWriter } from './snapshot-writer.js';

const READ_BYTES = 1024 * 1024;

/** The parts of a replica that know about its damaged log entries. */
export interface DamagedReplica {
  readonly log: CommitLog;
  readonly consumeQueues: ConsumeQueueStore;
  readonly state: BrokerStateMachine;
  readonly checkpoints: Pick<Checkpoints, 'saveDurably'>;
  readonly snapshots: Pick<SnapshotWriter, 'saveThrough'>;
  readonly peerRegistry: Pick<PeerRegistry, 'known'>;
  readonly driver: Pick<RaftDriver, 'status' | 'retryRepair' | 'lossAccepted' | 'acceptCopy'>;
}

export type LossReport = peerProto.GetLogDamageResponse;
export type DamagedPart = LossReport['parts'][number];
export type LogExtent = peerProto.GetLogExtentResponse;
export type LogExtentRequest = peerProto.GetLogExtentRequest;

/** Describes what this replica has, and what it would lose with its damaged entries. */
export async function lossReport(replica: DamagedReplica): Promise<LossReport> {
  const { log, state, checkpoints, driver } = replica;
  // A tombstone may rely on this state, so it must survive a power loss.
  const appliedIndex = state.tablesIndex;
  const isRebuildingQueues = state.filling;
  await checkpoints.saveDurably();
  // The log cannot be replayed across a tombstone of an applied entry.
  const lastApplied = log.damage.findLast(({ fromIndex }) => fromIndex <= appliedIndex);
  const snapshotFailure = await replica.snapshots.saveThrough(
    Math.min(appliedIndex, lastApplied?.throughIndex ?? 0),
  );
  if (snapshotFailure !== null)
    throw new MqError(
      'PRECONDITION_FAILED',
      `a replica must write a snapshot of its state before the loss, and cannot: ${snapshotFailure}; see "raftmq doctor"`,
    );
  const { damage, firstIndex, lastIndex, headerlessCount } = log;
  const parts = damage.flatMap((range) => partsOf(log, range));
  const { writable, repair } = driver.status();
  if (repair?.silentPeers?.length !== 0) driver.retryRepair();
  const ranges = [];
  for (const range of damage) {
    const { fromIndex, throughIndex } = range;
    const hasMembership = log.hasDamagedMembership(range);
    ranges.push({ fromIndex, throughIndex, hasMembership, queues: await indexed(replica, range) });
  }
  const later = new LaterEntries(state.tables);
  const isPending = (damage.at(-1)?.throughIndex ?? 0) > appliedIndex;
  if (isPending && appliedIndex + 1 >= firstIndex) {
    for await (const entry of intactEntries(log, state.tablesIndex + 1)) {
      const range = ranges.findLast(({ fromIndex }) => fromIndex < entry.index);
      later.take(
        entry,
        range !== undefined && range.throughIndex > appliedIndex ? range.queues : [],
      );
    }
  }
  return {
    firstIndex,
    lastIndex,
    appliedIndex,
    headerlessCount,
    ranges,
    parts,
    isRebuildingQueues,
    recordsTerm: lastRecordsTerm(log),
    isWritable: writable,
    hasAskedAll: repair?.silentPeers?.length === 0 && !repair.isArchived,
    changedTopic: later.changedTopic,
  };
}

/**
 * Describes intact entries, so that they can be compared with the damage of another replica.
 * @throws MqError PRECONDITION_FAILED if the first or the last entry cannot be read
 */
export function logExtent(log: CommitLog, request: LogExtentRequest): LogExtent {
  const { fromIndex, maxTerm } = request;
  const entryAt = (index: number): Entry => {
    const isHeld = index >= log.firstIndex && index <= log.lastIndex;
    const [entry] = isHeld ? readIntact(log, index, index) : [];
    if (entry !== undefined) return entry;
    throw new MqError('PRECONDITION_FAILED', `this replica has no intact log entry ${index}`);
  };
  const first = entryAt(fromIndex);
  let throughIndex = Math.min(request.throughIndex, log.lastIndex);
  while (throughIndex > fromIndex && log.termAt(throughIndex) > maxTerm)
    throughIndex = log.firstIndexOfTermAt(throughIndex) - 1;
  const last = throughIndex > fromIndex ? entryAt(throughIndex) : first;
  return {
    throughIndex: last.index,
    firstTerm: first.term,
    lastTerm: last.term,
    fromPosition: first.position,
    endPosition: entryEnd(last),
  };
}

function partsOf(log: CommitLog, range: DamagedRange): DamagedPart[] {
  const parts: DamagedPart[] = [];
  for (let fromIndex = range.fromIndex; fromIndex <= range.throughIndex;) {
    const maxTerm = log.termAt(fromIndex);
    const hole = log.headerlessAt(fromIndex);
    const continues = (index: number): boolean =>
      index <= range.throughIndex &&
      log.headerlessAt(index) === hole &&
      log.termAt(index) === maxTerm;
    let throughIndex = fromIndex;
    while (continues(throughIndex + 1)) throughIndex++;
    // The bounds of a partly repaired hole are known again only when the log is reopened.
    if (hole === undefined || (hole.fromIndex === fromIndex && hole.throughIndex === throughIndex))
      parts.push({
        fromIndex,
        throughIndex,
        anchorIndex: log.nextKnownIndex(fromIndex),
        maxTerm,
        minTerm: hole === undefined ? maxTerm : log.termAt(fromIndex - 1),
        fromPosition: hole?.fromPosition ?? 0,
        endPosition: hole?.endPosition ?? 0,
      });
    fromIndex = throughIndex + 1;
  }
  return parts;
}

/** The offsets whose ConsumeQueue entries point into `range`. */
async function indexed(
  { consumeQueues, state }: DamagedReplica,
  { fromPosition, endPosition }: DamagedRange,
): Promise<OffsetRange[]> {
  const found: OffsetRange[] = [];
  const slicer = new Slicer(systemClock);
  for (const [topic, queueId] of [...consumeQueues.queues()]) {
    const row = state.tables.topics.get(topic)?.queues[queueId];
    if (row === undefined) continue;
    const offsetAt = (position: number): number => {
      let low = Math.max(row.startOffset, consumeQueues.minOffset(topic, queueId));
      for (let high = consumeQueues.maxOffset(topic, queueId); low < high;) {
        const middle = Math.floor((low + high) / 2);
        if (consumeQueues.read(topic, queueId, middle, 1).positions[0]! < position)
          low = middle + 1;
        else high = middle;
      }
      return low;
    };
    const fromOffset = offsetAt(fromPosition);
    const endOffset = offsetAt(endPosition);
    if (fromOffset < endOffset) found.push({ topic, queueId, fromOffset, endOffset });
    if (slicer.isDue) await slicer.pause();
  }
  return found;
}

/** @returns no entries if the first is damaged */
function readIntact(log: CommitLog, fromIndex: number, throughIndex: number): readonly Entry[] {
  if (log.damage.some((one) => one.fromIndex <= fromIndex && fromIndex <= one.throughIndex))
    return [];
  try {
    return log.read(fromIndex, throughIndex, READ_BYTES);
  } catch (error) {
    if (isMqError(error) && error.code === 'LOG_CORRUPTED') return [];
    throw error;
  }
}

async function* intactEntries(log: CommitLog, fromIndex: number): AsyncGenerator<Entry> {
  const slicer = new Slicer(systemClock);
  for (let index = fromIndex; index >= log.firstIndex && index <= log.lastIndex;) {
    const entries = readIntact(log, index, log.lastIndex);
    yield* entries;
    index += Math.max(1, entries.length);
    if (slicer.isDue) await slicer.pause();
  }
}

/** See `LossFacts.recordsTerm`. Only the entries of elections and membership changes follow it. */
function lastRecordsTerm(log: CommitLog): number {
  for (let index = log.lastIndex; index >= log.firstIndex; index--) {
    const [entry] = readIntact(log, index, index);
    if (entry?.type === entryType.records) return entry.term;
  }
  return 0;
}

/** Infers the lost offsets from the entries that are not applied yet: they are the gaps. */
class LaterEntries {
  /** A topic whose messages contradict the state, because a lost entry deleted or resized it. */
  changedTopic = '';
  /** Each topic's queue count, and the next offset of each queue. */
  readonly #topics = new Map<string, { queues: number; readonly ends: number[] }>();
  readonly #message = new StoredView();

  constructor(tables: Tables) {
    for (const [name, { config, queues }] of tables.topics) {
      const ends = Array.from(queues, (queue) => queue?.endOffset ?? 0);
      this.#topics.set(name, { queues: config.queues, ends });
    }
  }

  /** @param lost receives the offsets that this entry shows to be lost */
  take({ type, frame }: Entry, lost: OffsetRange[]): void {
    if (type !== entryType.records) return;
    for (let at = ENTRY_HEADER_SIZE_BYTES; at < frame.length; at += readUInt32(frame, at)) {
      const sizeBytes = readUInt32(frame, at);
      if (isStoredMessage(frame, at)) {
        this.#message.read(frame, at, sizeBytes);
        this.#takeMessage(this.#message, lost);
      } else if (isCommandOfKind(frame, at, 'put-topic', 'delete-topic')) {
        const command = decodeCommand(frame, at, sizeBytes);
        if (command.kind === 'delete-topic') this.#topics.delete(command.name);
        if (command.kind !== 'put-topic') continue;
        const { name, queues } = command.topic;
        const known = this.#topics.get(name);
        if (known === undefined) this.#topics.set(name, { queues, ends: [] });
        else if (!command.ifMissing) known.queues = Math.max(known.queues, queues);
      }
    }
  }

  #takeMessage(message: StoredView, lost: OffsetRange[]): void {
    const { queueId, queueOffset } = message;
    const topic = message.topic();
    const known = this.#topics.get(topic);
    if (known === undefined) {
      // The entry that created the topic is lost, so the state drops its messages.
      const last = lost.findLast((one) => one.topic === topic && one.queueId === queueId);
      const range = { topic, queueId, fromOffset: queueOffset, endOffset: queueOffset + 1 };
      if (last?.endOffset !== queueOffset) lost.push(range);
      else lost[lost.indexOf(last)] = { ...range, fromOffset: last.fromOffset };
      return;
    }
    const fromOffset = known.ends[queueId] ?? 0;
    if (queueOffset < fromOffset || queueId >= known.queues) this.changedTopic = topic;
    if (queueOffset > fromOffset) lost.push({ topic, queueId, fromOffset, endOffset: queueOffset });
    known.ends[queueId] = queueOffset + 1;
  }
}
