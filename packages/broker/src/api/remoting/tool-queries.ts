import { onGroup, onTopic } from '@raftmq/auth';
import { MqError, Slicer } from '@raftmq/base';
import {
  responseCode,
  decodeOffsetMessageId,
  fieldsResponse,
  groupOfRetryTopic,
  joinedText,
  jsonMember,
  jsonResponse,
  offsetTableBody,
  offsetTableText,
  type TextPieces,
  type OffsetTableRow,
  SUCCESS,
  unsupportedValue,
  ZLIB_READER,
  remotingSdk,
} from '@raftmq/protocol';
import { addressOfConnection, encodeFrame, type FrameContent } from '@raftmq/rpc';
import { type RemotingClientInfo } from '../../cluster/clients/remoting-clients.js';
import { optionsOf } from '../../leader/metadata/options.js';
import { type ResetTarget } from '../../messaging.js';
import { MINUTE } from '../../leader/common/statistics-windows.js';
import { rateOf } from '../common/traffic.js';
import { type Call, type Methods, type RemotingServices } from './call.js';
import { remotingFilter } from './pull.js';
import { namedTopic } from './tool-config.js';
import { namedRecord, recordsById, recordsByKey, RESPONSE_BYTES_MAX } from './tool-records.js';
import { toolResponse } from './tool-response.js';

const RELAY_TIMEOUT_MS = 10_000;
/** The most ConsumeQueue entries in a response. */
const QUEUE_ENTRIES_MAX = 10_000;
const CREDENTIALS: ReadonlySet<string> = new Set(['AccessKey', 'Signature', 'SecurityToken']);

/** Admin requests that inspect queues, consumer groups, clients and messages, or reset offsets. */
export const toolQueryMethods: Methods = {
  GET_TOPIC_STATS_INFO: { atLeader: topicStats },
  GET_CONSUME_STATS: { atLeader: consumeStats },
  GET_BROKER_CONSUME_STATS: { atLeader: brokerConsumeStats },
  QUERY_CONSUME_QUEUE: { atLeader: queryConsumeQueue },
  INVOKE_BROKER_TO_RESET_OFFSET: { atLeader: resetOffset },
  QUERY_TOPIC_CONSUME_BY_WHO: {
    atLeader(services, call) {
      const readers = services.messaging.metadata.readersOf(call.fields.text('topic'));
      const listed = (name: string): string | null =>
        call.caller.may(onGroup(name, 'Get', 'List')) ? JSON.stringify(name) : null;
      return toolResponse(services, call, joinedText('{"groupList":[', readers, listed, ']}'));
    },
  },
  VIEW_MESSAGE_BY_ID: {
    async atLeader(services, call) {
      const { fields, request } = call;
      const record = await namedRecord(
        services,
        call,
        fields.between('offset', 0, Number.MAX_SAFE_INTEGER),
      );
      return {
        ...SUCCESS,
        body: await services.bodies.convertOne(record, remotingSdk.bodyReader(request)),
      };
    },
  },
  QUERY_MESSAGE: { atLeader: queryMessages },
  GET_CONSUMER_CONNECTION_LIST: { here: consumerConnections },
  GET_PRODUCER_CONNECTION_LIST: { here: producerConnections },
  GET_ALL_PRODUCER_INFO: {
    here: (services, call) => toolResponse(services, call, allProducers(services), 'replica'),
  },
  GET_CONSUMER_RUNNING_INFO: { here: (services, call) => relay(services, call, call.request) },
  CONSUME_MESSAGE_DIRECTLY: { atLeader: consumeDirectly },
  QUERY_TOPICS_BY_CONSUMER: {
    async atLeader(services, call) {
      const queues = await services.progress.of(call.fields.group('group'));
      const seen = new Set<string>();
      const once = ({ topic }: (typeof queues)[number]): string | null => {
        if (seen.has(topic)) return null;
        seen.add(topic);
        return JSON.stringify(topic);
      };
      return toolResponse(services, call, joinedText('{"topicList":[', queues, once, ']}'));
    },
  },
};

async function topicStats(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { name } = namedTopic(services, call);
  const rows: OffsetTableRow[] = [];
  const slicer = new Slicer(services.clock);
  for (const { queueId, minOffset, maxOffset } of services.progress.queueStats(name)) {
    if (slicer.isDue) await slicer.pause();
    const lastUpdateTimestamp = await services.stored.storedAtMs(name, queueId, maxOffset - 1);
    rows.push([name, queueId, { minOffset, maxOffset, lastUpdateTimestamp }]);
  }
  const sent = services.probe.traffic.topic(name)?.sent;
  const topicPutTps = rateOf(sent, MINUTE, services.clock.wallMs());
  return toolResponse(services, call, offsetTableText(services.ownGroup, rows, { topicPutTps }));
}

async function consumeStats(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields, caller } = call;
  const slicer = new Slicer(services.clock);
  const topics = new Set(`${fields.text('topic', '')};${fields.text('topicList', '')}`.split(';'));
  topics.delete('');
  const group = fields.group();
  // As in RocketMQ, the lag of a group leaves out the topics to which it no longer subscribes.
  const isWanted = (topic: string): boolean =>
    topics.size === 0 ? !services.subscriptions.isUnsubscribed(group, topic) : topics.has(topic);
  const { rows, read, consumeTps } = await progressRows(services, slicer, group, isWanted);
  function* allRows(): Iterable<OffsetTableRow | null> {
    yield* rows;
    // Connectors read an empty table as a failure, and offset 0 as "start at the beginning".
    for (const topic of topics) {
      if (!read.has(topic) && caller.may(onTopic(topic, 'Sub', 'Get')))
        yield* unreadRows(services, topic);
      yield null;
    }
  }
  return toolResponse(
    services,
    call,
    offsetTableText(services.ownGroup, allRows(), { consumeTps }),
  );
}

type ProgressRow = readonly [
  topic: string,
  queueId: number,
  offsets: Record<'brokerOffset' | 'consumerOffset' | 'pullOffset' | 'lastTimestamp', number>,
];

/** A group's offsets in the topics that it has read, and the messages per second that it gets. */
async function progressRows(
  services: RemotingServices,
  slicer: Slicer,
  group: string,
  isWanted: (topic: string) => boolean,
): Promise<{ rows: ProgressRow[]; read: ReadonlySet<string>; consumeTps: number }> {
  const { traffic } = services.probe;
  const rows: ProgressRow[] = [];
  const read = new Set<string>();
  const skipped = new Set<string>();
  let consumeTps = 0;
  for (const { topic, queueId, committedOffset, maxOffset, inFlight } of await services.progress.of(
    group,
  )) {
    if (slicer.isDue) await slicer.pause();
    if (skipped.has(topic)) continue;
    if (!read.has(topic) && !isWanted(topic)) {
      skipped.add(topic);
      continue;
    }
    if (!read.has(topic))
      consumeTps += rateOf(traffic.reader(topic, group)?.received, MINUTE, services.clock.wallMs());
    read.add(topic);
    const lastTimestamp = await services.stored.storedAtMs(topic, queueId, committedOffset - 1);
    const pulledTo = services.messaging.clientManagedOffsets.pulledOffset({
      group,
      topic,
      queueId,
    });
    rows.push([
      topic,
      queueId,
      {
        brokerOffset: maxOffset,
        consumerOffset: committedOffset,
        pullOffset: Math.max(committedOffset + inFlight, Math.min(pulledTo, maxOffset)),
        lastTimestamp,
      },
    ]);
  }
  return { rows, read, consumeTps };
}

function unreadRows({ messaging, progress }: RemotingServices, topic: string): OffsetTableRow[] {
  if (messaging.metadata.topic(topic) === null) return [];
  return progress
    .queueStats(topic)
    .map(({ queueId, maxOffset }) => [
      topic,
      queueId,
      { brokerOffset: maxOffset, consumerOffset: 0, pullOffset: 0, lastTimestamp: 0 },
    ]);
}

/** The progress of every group that the caller may see. With `isOrder`, only in ordered topics. */
async function brokerConsumeStats(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields, caller, signal } = call;
  const slicer = new Slicer(services.clock);
  const { metadata, cluster } = services.messaging;
  const isOrder = fields.flag('isOrder');
  const groups: string[] = [];
  let totalDiff = 0;
  let totalInflightDiff = 0;
  let sizeBytes = 0;
  for (const { name } of [...metadata.groups()]) {
    if (slicer.isDue) await slicer.pause();
    if (signal.aborted) throw new MqError('REQUEST_TIMEOUT', 'the client has disconnected');
    if (!caller.may(onGroup(name, 'Get'))) continue;
    const { rows, consumeTps } = await progressRows(
      services,
      slicer,
      name,
      (topic) => !isOrder || optionsOf(cluster.table, 'options/topic', topic).order,
    );
    await slicer.each(rows, ([, , { brokerOffset, consumerOffset, pullOffset }]) => {
      totalDiff += brokerOffset - consumerOffset;
      totalInflightDiff += pullOffset - consumerOffset;
    });
    const table: string[] = [];
    for (const piece of offsetTableText(services.ownGroup, rows, { consumeTps })) {
      if (slicer.isDue) await slicer.pause();
      table.push(piece);
      // Names are ASCII.
      if ((sizeBytes += piece.length) > RESPONSE_BYTES_MAX)
        throw new MqError(
          'PRECONDITION_FAILED',
          `the offsets of all groups exceed ${RESPONSE_BYTES_MAX} bytes; use "raftmq group list", or "mqadmin consumerProgress -g GROUP"`,
        );
    }
    groups.push(`{${JSON.stringify(name)}:[${table.join('')}]}`);
  }
  // The tables are not valid JSON, so the body is joined as text.
  const totals = `"totalDiff":${totalDiff},"totalInflightDiff":${totalInflightDiff}`;
  const text = joinedText('{"consumeStatsList":[', groups, (one) => one, `],${totals}}`);
  return toolResponse(services, call, text);
}

/** Entries of a ConsumeQueue, and the subscription of a group if the request names one. */
async function queryConsumeQueue(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields, caller } = call;
  const { metadata, queues } = services.messaging;
  const { name } = namedTopic(services, call);
  // The entries have the tag hashes of retries from any topic.
  if (groupOfRetryTopic(name) !== null) caller.require(onTopic('', 'Sub', 'Get'));
  const queueId = fields.between('queueId', 0, metadata.readQueues(name) - 1);
  const { minOffset, maxOffset } = services.stored.rangeOf(name, queueId);
  // The tool numbers the entries from `index`, so they must start exactly there.
  const index = fields.between('index', minOffset, maxOffset);
  const end = Math.min(maxOffset, index + fields.between('count', 0, QUEUE_ENTRIES_MAX));
  const queueData: object[] = [];
  while (index + queueData.length < end) {
    const at = index + queueData.length;
    const { count, positions, sizesBytes, tagHashes } = queues.read(name, queueId, at, end - at);
    if (count === 0) break;
    for (let i = 0; i < count; i++)
      queueData.push({
        physicOffset: positions[i],
        physicSize: sizesBytes[i],
        tagsCode: tagHashes[i],
      });
  }
  const body = { minQueueIndex: minOffset, maxQueueIndex: maxOffset, queueData };
  if (fields.text('consumerGroup', '') === '') return jsonResponse(body);
  const group = fields.group();
  caller.require(onGroup(group, 'Get'));
  const [member] = await services.remoting.members(group);
  const subscription = member?.subscriptions.find(({ topic }) => topic === name);
  return jsonResponse(
    subscription === undefined
      ? { ...body, filterData: `${group}@${name} is not online!` }
      : { ...body, subscriptionData: subscriptionData(subscription) },
  );
}

function subscriptionData(one: RemotingClientInfo['subscriptions'][number]): object {
  return { ...one, tagsSet: remotingFilter(one.expressionType, one.subString).tags ?? [] };
}

async function resetOffset(services: RemotingServices, { fields }: Call): Promise<FrameContent> {
  const topic = fields.topic();
  const timestampMs = fields.integer('timestamp');
  const queueId = fields.integer('queueId', -1);
  const offset = fields.integer('offset', -1);
  if (offset < -1 || (offset >= 0 && queueId < 0))
    throw unsupportedValue('offset', offset, 'use an offset of 0 or more, together with a queueId');
  // Tools that name a queue have no option for `isForce`, and always send false.
  const isBackwardOnly = queueId < 0 && !fields.boolean('isForce', true);
  let target: ResetTarget = { kind: 'timestamp', timestampMs, isBackwardOnly };
  if (timestampMs < 0) target = { kind: 'end', isBackwardOnly };
  if (offset >= 0) target = { kind: 'offset', offset };
  const { queues, unreachedClients } = await services.resets.reset(
    fields.group('group'),
    topic,
    queueId < 0 ? null : queueId,
    target,
    false,
  );
  if (unreachedClients.length > 0)
    throw new MqError(
      'PRECONDITION_FAILED',
      `the offsets at broker group ${services.ownGroup} are reset, but these members were not reached: ${unreachedClients.join(', ')}; ` +
        'they move with their next pull. This tool stops here: use "raftmq consumer reset" to reset the other broker groups',
    );
  const rows = queues.map((queue): OffsetTableRow => [topic, queue.queueId, queue.after]);
  return { ...SUCCESS, body: offsetTableBody(services.ownGroup, rows) };
}

async function queryMessages(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { clock, bodies } = services;
  const isById = call.fields.flag('_UNIQUE_KEY_QUERY') || call.fields.text('indexType', '') === 'U';
  const search = isById ? recordsById : recordsByKey;
  const { records, missingBytes } = await search(services, call);
  const converted = await bodies.convert(records, remotingSdk.bodyReader(call.request));
  if (converted.length < records.length)
    throw new MqError(
      'PRECONDITION_FAILED',
      `only ${converted.length} of the ${records.length} messages with this key fit into a response; lower maxNum, or use "raftmq message query"`,
    );
  const body = converted.map(({ record }) => record);
  const incomplete = `${missingBytes} bytes of the log could not be searched, because their index is being rebuilt or their archive file is unavailable; try again later`;
  if (body.length === 0)
    return {
      code: responseCode.QUERY_NOT_FOUND,
      remark:
        missingBytes === 0
          ? `no message of topic ${call.fields.topic()} has this key`
          : `no message found, but ${incomplete}`,
    };
  // The response has no field that marks a result as incomplete.
  if (missingBytes > 0 && !isById)
    throw new MqError(
      'PRECONDITION_FAILED',
      `the result is incomplete: ${incomplete}, or use "raftmq message query"`,
    );
  return {
    ...fieldsResponse({ indexLastUpdateTimestamp: clock.wallMs(), indexLastUpdatePhyoffset: 0 }),
    body,
  };
}

function connectionOf({ clientId, connectionId, language, version }: RemotingClientInfo): string {
  const clientAddr = addressOfConnection(connectionId);
  return JSON.stringify({ clientId, clientAddr, language, version });
}

async function consumerConnections(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields } = call;
  const members = await services.remoting.members(fields.group());
  if (members.length === 0)
    return {
      code: responseCode.CONSUMER_NOT_ONLINE,
      remark: `no remoting member of group ${fields.group()} is connected`,
    };
  const { consumeType, messageModel, consumeFromWhere, subscriptions } = members[0]!;
  function* text(): TextPieces {
    yield* joinedText('{"connectionSet":[', members, connectionOf, '],');
    yield JSON.stringify({ consumeType, messageModel, consumeFromWhere }).slice(1, -1);
    yield* joinedText(
      ',"subscriptionTable":{',
      subscriptions,
      (one) => jsonMember(one.topic, subscriptionData(one)),
      '}}',
    );
  }
  return toolResponse(services, call, text(), 'replica');
}

async function producerConnections(services: RemotingServices, call: Call): Promise<FrameContent> {
  const name = call.fields.label('producerGroup');
  const producers = await services.remoting.find({ kind: 'producer', name });
  if (producers.length === 0)
    throw new MqError('PRECONDITION_FAILED', `no producer of group ${name} is connected`);
  const text = joinedText('{"connectionSet":[', producers, connectionOf, ']}');
  return toolResponse(services, call, text, 'replica');
}

function* allProducers({ registry }: RemotingServices): TextPieces {
  const byGroup = new Map<string, string[]>();
  for (const { identity, connectionId, groups } of registry.remoting.producers()) {
    const { clientId, language, version, seenAtMs: lastUpdateTimestamp } = identity;
    const remoteIP = `/${addressOfConnection(connectionId)}`;
    const text = JSON.stringify({ clientId, remoteIP, language, version, lastUpdateTimestamp });
    for (const group of groups) {
      if (byGroup.has(group)) byGroup.get(group)!.push(text);
      else byGroup.set(group, [text]);
      yield '';
    }
    yield '';
  }
  yield* joinedText(
    '{"data":{',
    byGroup,
    ([group, clients]) => joinedText(`${JSON.stringify(group)}:[`, clients, (one) => one, ']'),
    '}}',
  );
}

/** Relays a request to the consumer that the call names, and returns its response unchanged. */
async function relay(
  { remoting }: RemotingServices,
  { fields }: Call,
  request: FrameContent,
): Promise<FrameContent> {
  const id = fields.label('clientId');
  const member = (await remoting.members(fields.group())).find(({ clientId }) => clientId === id);
  if (member === undefined)
    throw new MqError(
      'PRECONDITION_FAILED',
      `client ${id} of group ${fields.group()} is not connected`,
    );
  // With the operator's signature, the consumer could repeat the request.
  const unsigned = Object.entries(request.fields ?? {}).filter(([name]) => !CREDENTIALS.has(name));
  const frame = encodeFrame({ ...request, fields: Object.fromEntries(unsigned) });
  const response = await remoting.invoke(member, frame, RELAY_TIMEOUT_MS);
  return (
    response ?? {
      code: responseCode.CONSUME_MSG_TIMEOUT,
      remark: `client ${id} did not respond within ${RELAY_TIMEOUT_MS} ms`,
    }
  );
}

async function consumeDirectly(services: RemotingServices, call: Call): Promise<FrameContent> {
  const place = decodeOffsetMessageId(call.fields.text('msgId'));
  if (place === null) throw new MqError('ILLEGAL_MESSAGE_ID', 'msgId must be an offset message id');
  const { code, fields } = call.request;
  return relay(services, call, {
    code,
    fields: { ...fields, brokerName: services.ownGroup },
    body: await services.bodies.convertOne(
      await namedRecord(services, call, place.position),
      ZLIB_READER,
    ),
  });
}
