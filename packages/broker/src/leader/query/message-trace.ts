import { MqError, Slicer, type ShareUser, type GroupMs } from '@raftmq/base';
import { queueRangeTerm, STRIPE_SIZE_BYTES } from '@raftmq/broker-store';
import { ENTRY_HEADER_SIZE_BYTES, entryEnd, entryType, type Entry } from '@raftmq/raft';
import { decodeCommand, isCommandMagic } from '../../state/commands/index.js';
import { type DeliveryRow } from '../../state/tables/tables.js';
import { outcomeCode, type TransactionOutcome } from '../../state/tables/half-table.js';
import {
  note,
  noteOf,
  type CommandNote,
  type TraceTarget,
  type TransactionEnd,
} from './command-note.js';
import { readFoundMessage, READS_ALL, recordOf, type FoundMessage } from './found-message.js';
import { type MessageQueries } from './message-queries.js';
import { nullIfUnavailable } from '../../state/combined-log.js';
import { type QuerySource } from './message-scan.js';

/** Something that happened to a message. */
export interface TraceEvent extends CommandNote {
  /** Store timestamp of the command's entry. */
  readonly timeMs: GroupMs;
  readonly position: number;
}

type ConsumeStatus = 'CONSUMED' | 'IN_FLIGHT' | 'NOT_CONSUMED';

/** Whether one consumer group has consumed a message. */
export interface GroupConsumeStatus {
  readonly group: string;
  readonly status: ConsumeStatus;
}

type Reader = GroupConsumeStatus & { readonly committedOffset: number };

export interface TraceResponse {
  readonly found: FoundMessage;
  /** In the order of the log. */
  readonly events: readonly TraceEvent[];
  /** The current status in each consumer group that reads the topic, sorted by group name. */
  readonly groups: readonly GroupConsumeStatus[];
  /** Of each of `groups`, in the message's queue. Pull consumers leave no other record. */
  readonly committedOffsets: readonly number[];
  /** Where the next page starts; null if the trace is complete. */
  readonly nextPosition: number | null;
  readonly missingBytes: number;
}

const PAGE = 64;
const EVENTS_MAX = 1_000;

/**
 * The message trace: reconstructs a message's history from the commands that follow it in the log,
 * so tracing needs no extra writes. The message index identifies the 256 KiB stripes of the log
 * with commands about the message's offset range, and only those are read.
 */
export class MessageTraces {
  readonly #source: QuerySource;
  readonly #queries: MessageQueries;

  constructor(source: QuerySource, queries: MessageQueries) {
    this.#source = source;
    this.#queries = queries;
  }

  /**
   * @param position the position of the message's record
   * @param continueAt the `nextPosition` of the previous page; null for the first page
   * @throws MqError MESSAGE_NOT_FOUND
   */
  trace(
    position: number,
    continueAt: number | null,
    user: ShareUser = null,
    mayRead = READS_ALL,
  ): Promise<TraceResponse> {
    return this.#queries.guarded(user, async (source) => {
      const found = await readFoundMessage(source, position);
      if (found === null || !mayRead(recordOf(found))) {
        throw new MqError('MESSAGE_NOT_FOUND', `no message is stored at position ${position}`);
      }
      const { messageId, topic, queueOffset } = found.message;
      const target = { messageId, topic, queueId: this.#queueOf(found.message), queueOffset };
      // A hidden message, such as one of a deleted topic, may share its offset with another.
      const visible = found.state === 'VISIBLE';
      const scan = visible
        ? await this.#scan(source, target, Math.max(position, continueAt ?? 0))
        : { events: outcomeEvents(found), nextPosition: null, missingBytes: 0 };
      const readers = visible ? this.#groups(target, found.message.queueId) : [];
      const groups = readers.map(({ group, status }) => ({ group, status }));
      return {
        found,
        ...scan,
        groups,
        committedOffsets: readers.map((one) => one.committedOffset),
      };
    });
  }

  /**
   * The queue id that commands use for the message. For a lite topic that is the lite topic's id,
   * so the history is lost once the lite topic has expired.
   */
  #queueOf({ topic, queueId, liteTopic }: FoundMessage['message']): number {
    const { lite } = this.#source.tables;
    return lite.byName(topic, liteTopic ?? '')?.id ?? queueId;
  }

  async #scan(
    { log }: QuerySource,
    target: TraceTarget,
    fromPosition: number,
  ): Promise<Pick<TraceResponse, 'events' | 'nextPosition' | 'missingBytes'>> {
    const { messageIndex, settings } = this.#source;
    const term = queueRangeTerm(target.topic, target.queueId, target.queueOffset);
    const events: TraceEvent[] = [];
    const endPosition = log.endPosition;
    let missingBytes = 0;
    let leftBytes = settings.maxTraceScanBytes;
    let from = fromPosition;
    const slicer = new Slicer(this.#source.clock);
    for (;;) {
      const range = { fromPosition: stripeStart(from), endPosition, ascending: true };
      const page = await log.find(messageIndex, term, { ...range, countMax: PAGE });
      missingBytes = Math.max(missingBytes, page.missingBytes);
      for (const position of withLogStart(page.positions, log.logPosition)) {
        const stripeEnd = stripeStart(position) + STRIPE_SIZE_BYTES;
        let at = Math.max(position, from);
        while (at < stripeEnd) {
          if (slicer.isDue) await slicer.pause();
          const entry = await log.entryAt(at);
          if (entry === null && log.archiveOf(at) === null) break;
          const end = entry === null ? Math.min(stripeEnd, log.archivedEnd(at)) : entryEnd(entry);
          if (entry !== null) collectEvents(entry, target, events);
          else {
            const archived = await this.#archivedEvents(target, at, end).catch(nullIfUnavailable);
            if (archived === null) missingBytes += end - at;
            else events.push(...archived);
          }
          leftBytes -= end - at;
          at = end;
          if (leftBytes <= 0 || events.length >= EVENTS_MAX)
            return { events, nextPosition: at < endPosition ? at : null, missingBytes };
        }
        from = Math.max(from, at, stripeEnd);
      }
      if (page.positions.length < PAGE) return { events, nextPosition: null, missingBytes };
    }
  }

  async #archivedEvents(
    target: TraceTarget,
    fromPosition: number,
    endPosition: number,
  ): Promise<TraceEvent[]> {
    const { log, clock } = this.#source;
    const commands = log
      .archiveOf(fromPosition)!
      .commands(target.topic, { fromPosition, endPosition });
    const events: TraceEvent[] = [];
    const slicer = new Slicer(clock);
    for await (const { record, storeTimestampMs, entryPosition } of commands) {
      if (slicer.isDue) await slicer.pause();
      const note = noteOf(decodeCommand(record, 0, record.length), target);
      if (note !== null)
        events.push({ ...note, timeMs: storeTimestampMs, position: entryPosition });
    }
    return events;
  }

  #groups(target: TraceTarget, storedQueueId: number): Reader[] {
    const statuses: Reader[] = [];
    for (const { config, deliveries } of this.#source.tables.groups.values()) {
      if (!deliveries.has(target.topic)) continue;
      const queueId = deliveries.readsQueues(target.topic) ? storedQueueId : target.queueId;
      const row = deliveries.get(target.topic, queueId, config.fifo);
      const status = statusOf(row, target.queueOffset);
      statuses.push({
        group: config.name,
        status,
        committedOffset: row?.state.committedOffset ?? 0,
      });
    }
    return statuses.sort((a, b) => (a.group < b.group ? -1 : 1));
  }
}

/** The outcome of a half message's transaction, while it is retained. */
function outcomeEvents({ outcome, position }: FoundMessage): TraceEvent[] {
  if (outcome === null) return [];
  return [{ ...note(endOf(outcome), '', {}), timeMs: outcome.decidedAtMs, position }];
}

function endOf({ outcome }: TransactionOutcome): TransactionEnd {
  return outcome === outcomeCode.COMMITTED ? 'COMMITTED' : 'ROLLED_BACK';
}

/** The consume status of one offset, according to the group's delivery row. */
function statusOf(row: DeliveryRow | undefined, offset: number): ConsumeStatus {
  if (row === undefined) return 'NOT_CONSUMED';
  const { state } = row;
  if (offset < state.committedOffset) return 'CONSUMED';
  if (offset >= state.nextOffset) return 'NOT_CONSUMED';
  return state.check(offset, Number.MAX_SAFE_INTEGER) === 'done' ? 'CONSUMED' : 'IN_FLIGHT';
}

/** The start of the stripe. The index points only to the first relevant entry in each stripe. */
function stripeStart(position: number): number {
  return Math.floor(position / STRIPE_SIZE_BYTES) * STRIPE_SIZE_BYTES;
}

/** Adds the start of the log to a page: the first relevant entry of that stripe may be deleted. */
function withLogStart(positions: readonly number[], logPosition: number): readonly number[] {
  const isInLaterPage = positions.length === PAGE && positions.at(-1)! < logPosition;
  if (isInLaterPage || logPosition === stripeStart(logPosition)) return positions;
  return [...positions, logPosition].sort((a, b) => a - b);
}

function collectEvents(entry: Entry, target: TraceTarget, events: TraceEvent[]): void {
  if (entry.type !== entryType.records) return;
  const { frame, storeTimestampMs, position } = entry;
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = entry.recordCount; left > 0; left--) {
    const sizeBytes = frame.readUInt32BE(at);
    if (isCommandMagic(frame.readUInt32BE(at + 4))) {
      const note = noteOf(decodeCommand(frame, at, sizeBytes), target);
      if (note !== null) events.push({ ...note, timeMs: storeTimestampMs, position });
    }
    at += sizeBytes;
  }
}
