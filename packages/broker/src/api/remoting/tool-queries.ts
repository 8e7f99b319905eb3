import { onGroup, onTopic } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  responseCode,
  decodeOffsetMessageId,
  fieldsResponse,
  jsonResponse,
  offsetTableBody,
  type OffsetTableRow,
  SUCCESS,
  unsupportedValue,
  ZLIB_READER,
} from '@raftmq/protocol';
import { addressOfConnection, encodeFrame, type FrameContent } from '@raftmq/rpc';
import { type RemotingClientInfo } from '../../cluster/clients/remoting-clients.js';
import { toolOptionsOf } from '../../leader/metadata/tool-options.js';
import { type ResetTarget } from '../../messaging.js';
import { MINUTE } from '../../leader/common/statistics-windows.js';
import { rateOf } from '../common/traffic.js';
import {
  noteReader,
  remotingReader,
  type Call,
  type Methods,
  type RemotingServices,
} from './call.js';
import { remotingFilter } from './pull.js';
import { namedTopic } from './tool-config.js';
import { namedRecord, recordsById, recordsByKey, RESPONSE_BYTES_MAX } from './tool-records.js';
import { readableRecord } from '../common/object-permissions.js';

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
    atLeader({ messaging }, { fields, caller }) {
      const readers = messaging.metadata.readersOf(fields.text('topic'));
      return jsonResponse({
        groupList: readers.filter((name) => caller.may(onGroup(name, 'Get', 'List'))),
      });
    },
  },
  VIEW_MESSAGE_BY_ID: {
    before: noteReader,
    async atLeader(services, { fields, request, caller }) {
      const record = await namedRecord(
        services,
        fields.between('offset', 0, Number.MAX_SAFE_INTEGER),
      );
      return {
        ...SUCCESS,
        body: await services.bodies.convertOne(
          readableRecord(services, caller, record),
          remotingReader(request),
        ),
      };
    },
  },
  QUERY_MESSAGE: { before: noteReader, atLeader: queryMessages },
  GET_CONSUMER_CONNECTION_LIST: { here: consumerConnections },
  GET_PRODUCER_CONNECTION_LIST: { here: producerConnections },
  GET_ALL_PRODUCER_INFO: { here: allProducers },
  GET_CONSUMER_RUNNING_INFO: { here: (services, call) => relay(services, call, call.request) },
  CONSUME_MESSAGE_DIRECTLY: { atLeader: consumeDirectly },
  QUERY_TOPICS_BY_CONSUMER: {
    async atLeader({ progress }, { fields }) {
      const queues = await progress.of(fields.group('group'));
      return jsonResponse({ topicList: [...new Set(queues.map(({ topic }) => topic))] });
    },
  },
};

function offsetTable(
  { ownGroup }: RemotingServices,
  rows: readonly OffsetTableRow[],
  rates: Readonly<Record<string, number>> = {},
): FrameContent {
  return { ...SUCCESS, body: offsetTableBody(ownGroup, rows, rates) };
}

async function topicStats(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { name } = namedTopic(services, call);
  const rows: OffsetTableRow[] = [];
  for (const { queueId, minOffset, maxOffset } of services.progress.queueStats(name)) {
    const lastUpdateTimestamp = await services.stored.storedAtMs(name, queueId, maxOffset - 1);
    rows.push([name, queueId, { minOffset, maxOffset, lastUpdateTimestamp }]);
  }
  const sent = services.probe.traffic.topic(name)?.sent;
  return offsetTable(services, rows, {
    topicPutTps: rateOf(sent, MINUTE, services.clock.wallMs()),
  });
}

async function consumeStats(
  services: RemotingServices,
  { fields, caller }: Call,
): Promise<FrameContent> {
  const topics = `${fields.text('topic', '')};${fields.text('topicList', '')}`
    .split(';')
    .filter((name) => name !== '');
  const isWanted = (topic: string): boolean => topics.length === 0 || topics.includes(topic);
  const { rows, consumeTps } = await progressRows(services, fields.group(), isWanted);
  // Connectors read an empty table as a failure, and offset 0 as "start at the beginning".
  const read = new Set(rows.map(([name]) => name));
  const unread = [...new Set(topics)]
    .filter((topic) => !read.has(topic) && caller.may(onTopic(topic, 'Sub', 'Get')))
    .flatMap((topic) => unreadRows(services, topic));
  return offsetTable(services, [...rows, ...unread], { consumeTps });
}

type ProgressRow = readonly [
  topic: string,
  queueId: number,
  offsets: Record<'brokerOffset' | 'consumerOffset' | 'pullOffset' | 'lastTimestamp', number>,
];

/** A group's offsets in the topics that it has read, and the messages per second that it gets. */
async function progressRows(
  services: RemotingServices,
  group: string,
  isWanted: (topic: string) => boolean,
): Promise<{ rows: ProgressRow[]; consumeTps: number }> {
  const { traffic } = services.probe;
  const rows: ProgressRow[] = [];
  for (const { topic, queueId, committedOffset, maxOffset, inFlight } of await services.progress.of(
    group,
  )) {
    if (!isWanted(topic)) continue;
    const lastTimestamp = await services.stored.storedAtMs(topic, queueId, committedOffset - 1);
    const pulledTo = services.messaging.keptOffsets.isMoving({ group, topic, queueId })
      ? 0
      : Math.min(traffic.reader(topic, group)?.pulledTo.get(queueId) ?? 0, maxOffset);
    rows.push([
      topic,
      queueId,
      {
        brokerOffset: maxOffset,
        consumerOffset: committedOffset,
        pullOffset: Math.max(committedOffset + inFlight, pulledTo),
        lastTimestamp,
      },
    ]);
  }
  let consumeTps = 0;
  for (const topic of new Set(rows.map(([name]) => name)))
    consumeTps += rateOf(traffic.reader(topic, group)?.received, MINUTE, services.clock.wallMs());
  return { rows, consumeTps };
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
async function brokerConsumeStats(
  services: RemotingServices,
  { fields, caller, signal }: Call,
): Promise<FrameContent> {
  const { metadata, cluster } = services.messaging;
  const isOrder = fields.flag('isOrder');
  const groups: string[] = [];
  let [totalDiff, totalInflightDiff, sizeBytes] = [0, 0, 0];
  for (const { name } of [...metadata.groups()]) {
    if (signal.aborted) throw new MqError('REQUEST_TIMEOUT', 'the client has disconnected');
    if (!caller.may(onGroup(name, 'Get'))) continue;
    const { rows, consumeTps } = await progressRows(
      services,
      name,
      (topic) => !isOrder || toolOptionsOf(cluster.table, 'topic', topic).order,
    );
    for (const [, , { brokerOffset, consumerOffset, pullOffset }] of rows) {
      totalDiff += brokerOffset - consumerOffset;
      totalInflightDiff += pullOffset - consumerOffset;
    }
    const table = offsetTableBody(services.ownGroup, rows, { consumeTps });
    if ((sizeBytes += table.length) > RESPONSE_BYTES_MAX)
      throw new MqError(
        'PRECONDITION_FAILED',
        `the offsets of all groups exceed ${RESPONSE_BYTES_MAX} bytes; use "raftmq group list", or "mqadmin consumerProgress -g GROUP"`,
      );
    groups.push(`{${JSON.stringify(name)}:[${table.toString()}]}`);
  }
  // The tables are not valid JSON, so the body is joined as text.
  const totals = `"totalDiff":${totalDiff},"totalInflightDiff":${totalInflightDiff}`;
  return { ...SUCCESS, body: Buffer.from(`{"consumeStatsList":[${groups.join()}],${totals}}`) };
}

/** Entries of a ConsumeQueue, and the subscription of a group if the request names one. */
async function queryConsumeQueue(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields, caller } = call;
  const { metadata, queues } = services.messaging;
  const { name } = namedTopic(services, call);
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
  const [topic, timestampMs] = [fields.topic(), fields.integer('timestamp')];
  const [queueId, offset] = [fields.integer('queueId', -1), fields.integer('offset', -1)];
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
  return offsetTable(
    services,
    queues.map((queue) => [topic, queue.queueId, queue.after]),
  );
}

async function queryMessages(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { clock, bodies } = services;
  const isById = call.fields.flag('_UNIQUE_KEY_QUERY') || call.fields.text('indexType', '') === 'U';
  const search = isById ? recordsById : recordsByKey;
  const { records, missingBytes } = await search(services, call);
  for (const record of records) readableRecord(services, call.caller, record);
  const converted = await bodies.convert(records, remotingReader(call.request));
  if (converted.length < records.length)
    throw new MqError(
      'PRECONDITION_FAILED',
      `only ${converted.length} of the ${records.length} messages with this key fit into a response after decompression; lower maxNum, or use "raftmq message query"`,
    );
  const body = converted.map(({ record }) => record);
  if (body.length === 0)
    return {
      code: responseCode.QUERY_NOT_FOUND,
      remark:
        missingBytes === 0
          ? `no message of topic ${call.fields.topic()} has this key`
          : `no message found, but the index of ${missingBytes} bytes of the log is being rebuilt; try again later`,
    };
  return {
    ...fieldsResponse({ indexLastUpdateTimestamp: clock.wallMs(), indexLastUpdatePhyoffset: 0 }),
    body,
  };
}

function connectionOf({ clientId, connectionId, language, version }: RemotingClientInfo): object {
  return { clientId, clientAddr: addressOfConnection(connectionId), language, version };
}

async function consumerConnections(
  { remoting }: RemotingServices,
  { fields }: Call,
): Promise<FrameContent> {
  const members = await remoting.members(fields.group());
  if (members.length === 0)
    return {
      code: responseCode.CONSUMER_NOT_ONLINE,
      remark: `no remoting member of group ${fields.group()} is connected`,
    };
  const { consumeType, messageModel, consumeFromWhere, subscriptions } = members[0]!;
  const subscriptionTable = Object.fromEntries(
    subscriptions.map((one) => [one.topic, subscriptionData(one)]),
  );
  return jsonResponse({
    connectionSet: members.map(connectionOf),
    consumeType,
    messageModel,
    consumeFromWhere,
    subscriptionTable,
  });
}

async function producerConnections(
  { remoting }: RemotingServices,
  { fields }: Call,
): Promise<FrameContent> {
  const name = fields.label('producerGroup');
  const producers = await remoting.find({ kind: 'producer', name });
  if (producers.length === 0)
    throw new MqError('PRECONDITION_FAILED', `no producer of group ${name} is connected`);
  return jsonResponse({ connectionSet: producers.map(connectionOf) });
}

function allProducers({ registry }: RemotingServices): FrameContent {
  const groups = new Map<string, object[]>();
  for (const {
    group,
    clientId,
    connectionId,
    language,
    version,
    seenAtMs,
  } of registry.remoting.find({
    kind: 'producer',
    name: '',
  })) {
    if (!groups.has(group)) groups.set(group, []);
    groups.get(group)!.push({
      clientId,
      remoteIP: `/${addressOfConnection(connectionId)}`,
      language,
      version,
      lastUpdateTimestamp: seenAtMs,
    });
  }
  return jsonResponse({ data: Object.fromEntries(groups) });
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
      readableRecord(services, call.caller, await namedRecord(services, place.position)),
      ZLIB_READER,
    ),
  });
}
