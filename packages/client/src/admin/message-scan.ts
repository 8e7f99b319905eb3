import { type adminProto } from '@raftmq/rpc';
import { type AdminCalls, type AdminRequest } from './admin-calls.js';
import { decodeCursor, encodeCursor, type Positions } from './cursor.js';
import {
  byStoreTime,
  DEFAULT_COUNT,
  DEFAULT_MAX_BODY_BYTES,
  foundMessage,
  QUERY_TIMEOUT_MS,
} from './found-message.js';
import {
  type FoundMessage,
  type FoundMessages,
  type ScanMessagesOptions,
  type ScanResult,
  type SearchMessagesOptions,
  type SkippedBodies,
} from './message-model.js';
import { type MissingBrokerGroup } from './model.js';

/** In the cursor of a tail: when it began. No broker group has this name. */
const STARTED = '';

/** See `MessagesApi.scan`. */
export async function scan(calls: AdminCalls, options: ScanMessagesOptions): Promise<ScanResult> {
  const { brokerGroup, queueId, order = 'newest', count = DEFAULT_COUNT } = options;
  const positions = decodeCursor(options.cursor);
  const { responses, missing } = await calls.gather(
    'ListMessages',
    (name) => ({ ...scanRequest(options), ...startOf(options, positions, name) }),
    { brokerGroup, notFound: 'TOPIC_NOT_FOUND', timeoutMs: QUERY_TIMEOUT_MS },
  );
  const found = responses
    .flatMap(({ brokerGroup: name, response }) =>
      response.messages.map((one) => foundMessage(one, name)),
    )
    .sort(byStoreTime);
  if (order === 'newest') found.reverse();
  const surplus = found.splice(count);
  let scanned = 0;
  let remaining = 0;
  const skippedBodies: adminProto.SkippedBody[] = [];
  for (const { brokerGroup: name, response } of responses) {
    const offsets = [...new Array<number>(queueId ?? 0).fill(0), ...response.nextOffsets];
    const own = surplus.filter((message) => message.brokerGroup === name);
    const returned = rewind(offsets, own, order === 'newest');
    positions.set(name, offsets);
    // The next page reports those that it examines again.
    const isPassed = ({ queueId: id, queueOffset }: adminProto.SkippedBody): boolean =>
      order === 'newest' ? queueOffset >= offsets[id]! : queueOffset < offsets[id]!;
    skippedBodies.push(...response.progress!.skipped.filter(isPassed));
    scanned += response.progress!.scanned - returned;
    remaining += response.progress!.remaining + returned;
  }
  if (order === 'tail' && !positions.has(STARTED)) positions.set(STARTED, [Date.now()]);
  const skipped = countSkipped(skippedBodies);
  return { messages: found, cursor: encodeCursor(positions), scanned, skipped, remaining, missing };
}

/** Counts skipped bodies by their reason. */
export function countSkipped(skipped: readonly adminProto.SkippedBody[]): SkippedBodies {
  const count = (wanted: string): number =>
    skipped.filter(({ reason }) => reason === wanted).length;
  const notJson = count('notJson');
  const tooLarge = count('tooLarge');
  return { notJson, tooLarge, unreadable: skipped.length - notJson - tooLarge };
}

function scanRequest(options: ScanMessagesOptions): AdminRequest<'ListMessages'> {
  return {
    topic: options.topic,
    queueId: options.queueId ?? -1,
    tag: options.tag,
    sql: options.sql,
    body: options.body,
    fromTimestamp: options.fromMs,
    throughTimestamp: options.throughMs,
    newestFirst: (options.order ?? 'newest') === 'newest',
    countMax: options.count ?? DEFAULT_COUNT,
    scanMax: options.maxScanned,
    bodySizeMax: options.maxBodyBytes ?? DEFAULT_MAX_BODY_BYTES,
  };
}

function startOf(
  { order, offset }: ScanMessagesOptions,
  positions: Positions,
  brokerGroup: string,
): AdminRequest<'ListMessages'> {
  const offsets = positions.get(brokerGroup);
  if (offsets !== undefined) return { start: 'OFFSETS', offsets };
  if (order === 'oldest') return { start: 'OFFSET', startValue: offset };
  // A broker group that was down when the tail began, or that got the topic later.
  const startedMs = positions.get(STARTED)?.[0];
  return startedMs === undefined ? { start: 'END' } : { start: 'TIME', startValue: startedMs };
}

/**
 * Moves the offsets back, so that the next page has the messages that did not fit into this one.
 * @returns the number of offsets that will be examined again
 */
function rewind(offsets: number[], surplus: readonly FoundMessage[], newestFirst: boolean): number {
  let count = 0;
  for (const { queueId, queueOffset } of surplus) {
    const before = offsets[queueId]!;
    const after = newestFirst ? Math.max(before, queueOffset + 1) : Math.min(before, queueOffset);
    offsets[queueId] = after;
    count += Math.abs(after - before);
  }
  return count;
}

/** See `MessagesApi.search`. */
export async function search(
  calls: AdminCalls,
  options: SearchMessagesOptions,
): Promise<FoundMessages> {
  const { text, topic, count = DEFAULT_COUNT, maxBodyBytes = DEFAULT_MAX_BODY_BYTES } = options;
  const request = { text, topic, countMax: count, bodySizeMax: maxBodyBytes };
  // By broker group and position, because a key may equal the ID.
  const found = new Map<string, FoundMessage>();
  const missing: MissingBrokerGroup[] = [];
  let more = false;
  let missingBytes = 0;
  /** The topic at which each unfinished broker group continues; null before the first call. */
  let next: Map<string, string> | null = null;
  do {
    const from: Map<string, string> | null = next;
    const round = await calls.gather(
      'SearchMessages',
      (name) =>
        from === null || from.has(name) ? { ...request, fromTopic: from?.get(name) } : null,
      { timeoutMs: QUERY_TIMEOUT_MS },
    );
    missing.push(...round.missing);
    next = new Map();
    for (const { brokerGroup, response } of round.responses) {
      for (const one of response.messages)
        found.set(`${brokerGroup}/${one.position}`, foundMessage(one, brokerGroup));
      if (response.nextTopic !== '') next.set(brokerGroup, response.nextTopic);
      more ||= response.more;
      missingBytes = Math.max(missingBytes, response.missingBytes);
    }
  } while (next.size > 0 && found.size < count);
  const messages = [...found.values()].sort(byStoreTime).reverse().slice(0, count);
  return { messages, more: more || next.size > 0 || found.size > count, missingBytes, missing };
}
