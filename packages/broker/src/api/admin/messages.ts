import { onGroup, onTopic, onSome, shareUserOf } from '@raftmq/auth';
import { MqError, Slicer, type WallMs } from '@raftmq/base';
import {
  checkTopicName,
  compileBodyFilter,
  compressionOf,
  filterType,
  groupOfRetryTopic,
  PLAIN_READER,
  type MessageFilter,
  parseMessageFilter,
  storedBody,
  storedSysFlag,
  type ClockCorrections,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { BODY_ERROR_PROPERTY, DECOMPRESSED_BYTES_MAX } from '../../leader/common/body-converter.js';
import { type FoundMessage } from '../../leader/query/found-message.js';
import { type QueryResponse } from '../../leader/query/message-queries.js';
import { type BodyTest, type ListQuery } from '../../leader/query/message-scan.js';
import { type TimerName } from '../../state/tables/timers-row.js';
import { type ApiServices } from '../common/services.js';
import { operations } from './operation.js';
import { type Reply } from './wire/response.js';
import { admitsRead, readTestOf } from '../common/retry-permissions.js';

const MESSAGE_ID_LENGTH_MAX = 256;
const SEARCH_TEXT_LENGTH_MAX = 32_768;
/** After this many decompressed bytes, a response omits the bodies that are compressed. */
const DECOMPRESSION_BUDGET_BYTES = 2 * DECOMPRESSED_BYTES_MAX;

export const MESSAGE_OPERATIONS = operations({
  GetMessage: {
    // The handler checks the topics of what it finds.
    permission: ({ topic }) => [
      topic === '' ? onSome('Topic', 'Sub', 'Get') : onTopic(topic, 'Sub', 'Get'),
    ],
    audit: null,
    handle: async (services, { messageId, topic, bodySizeMax }, caller) => {
      checkMessageId(messageId);
      if (topic !== '') checkTopicName(topic);
      const mayRead = readTestOf(services, caller, 'Sub', 'Get');
      const found = await services.stored.byId(messageId, topic, shareUserOf(caller), mayRead);
      return wireResponse(services, found, bodySizeMax);
    },
  },
  QueryMessages: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: async (services, request, caller) => {
      const { topic, key, fromTimestamp, throughTimestamp, beforePosition, bodySizeMax } = request;
      checkTopicName(topic);
      if (key === '') throw new MqError('BAD_REQUEST', 'a query by key needs a key');
      const response = await services.stored.byKey(
        {
          topic,
          key,
          fromMs: fromTimestamp,
          throughMs: throughTimestamp === 0 ? Infinity : throughTimestamp,
          beforePosition: beforePosition === 0 ? null : beforePosition,
          countMax: countOf(request.countMax),
          mayRead: readTestOf(services, caller, 'Get'),
        },
        shareUserOf(caller),
      );
      return wireResponse(services, response, bodySizeMax);
    },
  },
  ListMessages: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: async (services, request, caller) => {
      const { topic, queueId, countMax, bodySizeMax } = request;
      checkTopicName(topic);
      const { nextOffsets, scanned, remaining, skipped, ...response } = await services.stored.list(
        {
          topic,
          queueId: queueId < 0 ? null : queueId,
          start: startOf(request),
          countMax: countOf(countMax),
          newestFirst: request.newestFirst,
          ...(groupOfRetryTopic(topic) !== null && {
            mayRead: readTestOf(services, caller, 'Get'),
          }),
          filters: filtersOf(request),
          bodyTest: request.body === '' ? undefined : bodyTestOf(services, request.body),
          fromMs: request.fromTimestamp,
          throughMs: request.throughTimestamp,
          scanMax: Math.max(0, request.scanMax),
        },
        shareUserOf(caller),
      );
      services.messaging.probe.bodiesSkipped += skipped.length;
      return {
        ...(await wireResponse(services, { ...response, missingBytes: 0 }, bodySizeMax)),
        nextOffsets,
        progress: { scanned, remaining, skipped },
      };
    },
  },
  SearchMessages: {
    // The handler checks the topics of what it finds.
    permission: ({ topic }) => [topic === '' ? onSome('Topic', 'Get') : onTopic(topic, 'Get')],
    audit: null,
    handle: async (services, request, caller) => {
      const { text, topic, fromTopic, bodySizeMax } = request;
      if (text === '' || text.length > SEARCH_TEXT_LENGTH_MAX)
        throw new MqError(
          'BAD_REQUEST',
          `a search needs an ID or key of 1 to ${SEARCH_TEXT_LENGTH_MAX} characters, not ${text.length}`,
        );
      if (topic !== '') checkTopicName(topic);
      const found = await services.stored.byText(
        {
          text,
          topic,
          fromTopic,
          countMax: countOf(request.countMax),
          mayRead: readTestOf(services, caller, 'Get'),
          maySearch: (name) => caller.may(onTopic(name, 'Get')),
        },
        shareUserOf(caller),
      );
      const converted = await wireResponse(services, { ...found, nextPosition: null }, bodySizeMax);
      return { ...found, messages: converted.messages };
    },
  },
  TraceMessage: {
    // The handler checks the topics of what it finds.
    permission: () => [onSome('Topic', 'Get')],
    audit: null,
    handle: async ({ traces, messaging }, { position, fromPosition }, caller) => {
      const trace = await traces.trace(
        position,
        fromPosition === 0 ? null : fromPosition,
        shareUserOf(caller),
        (record) => admitsRead({ messaging }, caller, record, 'Get'),
      );
      const isShown = ({ group }: { readonly group: string }): boolean =>
        group === '' || caller.may(onGroup(group, 'Get'));
      return {
        message: wireMessage(trace.found, 0, messaging.clockCorrections),
        events: trace.events.filter(isShown).map(({ timeMs, ...one }) => ({
          ...one,
          timestamp: messaging.clockCorrections.toWallMs(timeMs),
        })),
        groups: trace.groups.filter(isShown),
        committedOffsets: trace.committedOffsets.filter((_, i) => isShown(trace.groups[i]!)),
        nextPosition: trace.nextPosition ?? 0,
        missingBytes: trace.missingBytes,
      };
    },
  },
  ListDelayedMessages: {
    // The handler checks the topics of what it finds.
    permission: ({ topic }) => [topic === '' ? onSome('Topic', 'Get') : onTopic(topic, 'Get')],
    audit: null,
    handle: async ({ stored, delayed, messaging }, request, caller) => {
      if (request.topic !== '') checkTopicName(request.topic);
      const { clockCorrections: corrections } = messaging;
      const query = {
        ...request,
        from: timerName(request.from ?? { dueMs: 0, id: 0 }, corrections),
        throughMs: request.throughMs && corrections.throughGroupMs(request.throughMs),
        countMax: Math.max(0, request.countMax),
        mayRead: readTestOf({ messaging }, caller, 'Get'),
      };
      const { messages, next } = await stored.guarded(shareUserOf(caller), () =>
        delayed.list(query),
      );
      const shown = <T extends TimerName>(one: T): Omit<T, 'dueMs'> & { dueMs: WallMs } => ({
        ...one,
        dueMs: corrections.toWallMs(one.dueMs),
      });
      return { messages: messages.map(shown), next: next === null ? undefined : shown(next) };
    },
  },
  RecallDelayedMessage: {
    permission: ({ topic }) => [onTopic(topic, 'Update')],
    audit: ({ topic, dueMs, id }) => ({
      resource: `Topic:${topic}`,
      details: { dueMs, id },
    }),
    handle: ({ delayed, messaging }, request) => {
      checkTopicName(request.topic);
      return delayed.recall(request.topic, timerName(request, messaging.clockCorrections));
    },
  },
});

/** @throws MqError ILLEGAL_MESSAGE_ID */
export function checkMessageId(messageId: string): void {
  if (messageId !== '' && messageId.length <= MESSAGE_ID_LENGTH_MAX) return;
  throw new MqError(
    'ILLEGAL_MESSAGE_ID',
    `a message id has 1 to ${MESSAGE_ID_LENGTH_MAX} characters, not ${messageId.length}`,
  );
}

function countOf(countMax: number): number {
  return countMax <= 0 ? Infinity : countMax;
}

function filtersOf({ tag, sql }: adminProto.ListMessagesRequest): readonly MessageFilter[] {
  return [
    ...(tag === '' ? [] : [parseMessageFilter(filterType.TAG, tag, true)]),
    ...(sql === '' ? [] : [parseMessageFilter(filterType.SQL, sql)]),
  ];
}

function bodyTestOf(services: ApiServices, expression: string): BodyTest {
  const filter = compileBodyFilter(expression);
  const slicer = new Slicer(services.clock);
  return async (record, budget) => {
    const compression = compressionOf(storedSysFlag(record));
    if (compression === null) return slicer.run(filter(storedBody(record)));
    return services.bodies
      .convertBody(storedBody(record), compression, PLAIN_READER, Infinity, budget)
      .then(
        ({ body }) => slicer.run(filter(body)),
        () => 'unreadable' as const,
      );
  };
}

function startOf({
  start,
  startValue,
  offsets,
}: adminProto.ListMessagesRequest): ListQuery['start'] {
  if (startValue < 0)
    throw new MqError('BAD_REQUEST', `an offset or a time must not be negative: ${startValue}`);
  switch (start) {
    case 'OFFSET':
      return { kind: 'offset', offset: startValue };
    case 'OFFSETS':
      return { kind: 'offsets', offsets };
    case 'TIME':
      return { kind: 'time', timestampMs: startValue };
    case 'NEWEST':
      return { kind: 'newest' };
    case 'END':
      return { kind: 'end' };
    default:
      throw new MqError(
        'BAD_REQUEST',
        `a list starts at OFFSET, OFFSETS, TIME, END or NEWEST, not at "${start}"`,
      );
  }
}

async function wireResponse(
  services: Pick<ApiServices, 'bodies' | 'clock' | 'messaging'>,
  { messages, nextPosition, missingBytes }: QueryResponse,
  bodySizeMax: number,
): Promise<Reply<'GetMessage'>> {
  const { clockCorrections } = services.messaging;
  const budget = { leftBytes: DECOMPRESSION_BUDGET_BYTES };
  const converted: adminProto.FoundMessage[] = [];
  const slicer = new Slicer(services.clock);
  for (const found of messages) {
    if (slicer.isDue) await slicer.pause();
    const wire = wireMessage(found, bodySizeMax, clockCorrections);
    const compression = compressionOf(found.message.sysFlag);
    if (compression === null || bodySizeMax <= 0) converted.push(wire);
    else if (budget.leftBytes <= 0) converted.push(wireMessage(found, 0, clockCorrections));
    else {
      const change = await services.bodies
        .convertBody(found.message.body, compression, PLAIN_READER, Infinity, budget)
        .then(
          ({ body }) => ({ body: body.subarray(0, bodySizeMax), bodySize: body.length }),
          ({ message: value }: Error) => ({
            userProperties: [...wire.userProperties, { name: BODY_ERROR_PROPERTY, value }],
          }),
        );
      converted.push({ ...wire, ...change, gzip: false });
    }
  }
  return {
    messages: converted,
    nextPosition: nextPosition ?? 0,
    missingBytes,
    nextOffsets: [],
    progress: undefined,
  };
}

function wireMessage(
  found: FoundMessage,
  bodySizeMax: number,
  corrections: ClockCorrections,
): adminProto.FoundMessage {
  const { message, stored } = found;
  const { userProperties } = message;
  const pairs = [];
  for (let i = 0; i < userProperties.length; i += 2)
    pairs.push({ name: userProperties[i]!, value: userProperties[i + 1]! });
  return {
    state: found.state,
    topic: message.topic,
    queueId: message.queueId,
    queueOffset: found.state === 'VISIBLE' || found.state === 'HIDDEN' ? message.queueOffset : 0,
    position: found.position,
    messageId: message.messageId,
    offsetMessageId: found.offsetMessageId,
    tag: message.tag ?? '',
    keys: message.keys,
    messageGroup: message.messageGroup ?? '',
    userProperties: pairs,
    bornTimestamp: message.bornTimestampMs,
    bornHost: message.bornHost,
    storeTimestamp: corrections.toWallMs(stored.storeTimestampMs),
    storeHost: message.storeHost,
    dueTimestamp: corrections.toWallMs(found.dueMs),
    bodySize: message.body.length,
    body: message.body.subarray(0, Math.max(0, bodySizeMax)),
    gzip: message.gzip,
    entryIndex: stored.entry?.index ?? 0,
    entryTerm: stored.entry?.term ?? 0,
  };
}

function timerName(
  { dueMs, id }: { readonly dueMs: WallMs; readonly id: number },
  corrections: ClockCorrections,
): TimerName {
  if (dueMs >= 0 && id >= 0) return { dueMs: corrections.toGroupMs(dueMs), id };
  throw new MqError(
    'BAD_REQUEST',
    `a delivery time and an id must not be negative: ${dueMs}, ${id}`,
  );
}
