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
} from '@raftmq/protocol';
import { addressOfConnection, encodeFrame, type FrameContent } from '@raftmq/rpc';
import { type RemotingClientInfo } from '../../cluster/clients/remoting-clients.js';
import { type ResetTarget } from '../../messaging.js';
import { MINUTE, rateOf } from '../common/traffic.js';
import {
  noteReader,
  remotingReader,
  type Call,
  type Methods,
  type RemotingServices,
} from './call.js';
import { remotingFilter } from './pull.js';
import { unsupportedValue } from './request-fields.js';
import { namedTopic } from './tool-config.js';
import { namedRecord, recordsById, recordsByKey } from './tool-records.js';
import { ZLIB_READER } from '../../leader/common/body-converter.js';
import { readableRecord } from '../common/object-permissions.js';

const RELAY_TIMEOUT_MS = 10_000;
const CREDENTIALS: ReadonlySet<string> = new Set(['AccessKey', 'Signature', 'SecurityToken']);

/** Admin requests that inspect queues, consumer groups, clients and messages, or reset offsets. */
export const insightMethods: Methods = {
  GET_TOPIC_STATS_INFO: { atLeader: topicStats },
  GET_CONSUME_STATS: { atLeader: consumeStats },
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
          readableRecord(caller, record),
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
    async atLeader({ admin }, { fields }) {
      const queues = await admin.groupProgress(fields.group('group'));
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
  for (const { queueId, minOffset, maxOffset } of services.admin.queueStats(name)) {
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
  const group = fields.group();
  const { traffic } = services.probe;
  const rows: OffsetTableRow[] = [];
  for (const {
    topic,
    queueId,
    committedOffset,
    maxOffset,
    inFlight,
  } of await services.admin.groupProgress(group)) {
    if (topics.length > 0 && !topics.includes(topic)) continue;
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
  // Connectors read an empty table as a failure, and offset 0 as "start at the beginning".
  const read = new Set(rows.map(([name]) => name));
  for (const topic of new Set(topics))
    if (!read.has(topic) && caller.may(onTopic(topic, 'Sub', 'Get')))
      rows.push(...unreadRows(services, topic));
  let consumeTps = 0;
  for (const topic of read)
    consumeTps += rateOf(traffic.reader(topic, group)?.received, MINUTE, services.clock.wallMs());
  return offsetTable(services, rows, { consumeTps });
}

function unreadRows({ messaging, admin }: RemotingServices, topic: string): OffsetTableRow[] {
  if (messaging.metadata.topic(topic) === null) return [];
  return admin
    .queueStats(topic)
    .map(({ queueId, maxOffset }) => [
      topic,
      queueId,
      { brokerOffset: maxOffset, consumerOffset: 0, pullOffset: 0, lastTimestamp: 0 },
    ]);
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
  const search = call.fields.flag('_UNIQUE_KEY_QUERY') ? recordsById : recordsByKey;
  const { records, missingBytes } = await search(services, call);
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
    subscriptions.map((one) => [
      one.topic,
      { ...one, tagsSet: remotingFilter(one.expressionType, one.subString).tags ?? [] },
    ]),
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
      readableRecord(call.caller, await namedRecord(services, place.position)),
      ZLIB_READER,
    ),
  });
}
