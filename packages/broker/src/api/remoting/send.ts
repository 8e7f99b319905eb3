import { onTopic, shareUserOf } from '@raftmq/auth';
import { MqError, type Steps } from '@raftmq/base';
import {
  checkSendFields,
  chosenQueueOf,
  readPlainRemotingSend,
  REGION,
  compressionOf,
  withCompression,
  responseCode,
  remotingMessage,
  decodeOffsetMessageId,
  decodeSendHeader,
  decodeSendParts,
  encodeOffsetMessageId,
  encodeOffsetMessageIds,
  fieldsResponse,
  formatStoredHost,
  inheritTraceContext,
  isGroupTopic,
  messageType,
  parseProperties,
  peekRecallHandle,
  propertyName,
  requestCode,
  scanBatch,
  sentProperties,
  storedPhysicalOffset,
  SUCCESS,
  sysFlag,
  TEMPLATE_QUEUES,
  TRACE_TOPIC,
  transactionSource,
  Values,
  type SendHeader,
  type SendPart,
  ZLIB_READER,
} from '@raftmq/protocol';
import { encodeFrame, frameFlag, type FrameContent, type RemotingConnection } from '@raftmq/rpc';
import { requestKey } from '../../cluster/clients/remoting-clients.js';
import { producerGroupOf } from '../../leader/transactions/producers.js';
import { type SendResult, type SentMessage, type TransactionStatus } from '../../messaging.js';
import { messageIdOf } from '../../state/tables/transaction-ids.js';
import { ignoresDrain } from '../../leader/placement/placement-records.js';
import { drainRefusal } from '../common/drain.js';
import { admitSend, countStored, bodyBytesMax } from '../common/send-admission.js';
import {
  createSystemTopic,
  senderOf,
  type Call,
  type Method,
  type Methods,
  type RemotingServices,
  type RunAt,
} from './call.js';
import {
  cancelTimer,
  invalidCancellation,
  isCancellation,
  routeCancellation,
} from './cancel-timer.js';
import { batchSteps, isLargeBatch } from './large-batch.js';
import { retriedMessages } from './retries.js';
import { placementFields, routeLiteSend } from './send-placement.js';
import { decisionWait, isHalfMessage, timeWait } from './send-waits.js';

const REPLY_TIMEOUT_MS = 10_000;
const REPLY_TO = 'REPLY_TO_CLIENT';
const CORRELATION_ID = 'CORRELATION_ID';

const IDS_PER_STEP = 256;

const send: Method = {
  admit,
  before: noteProducer,
  route: (services, call, runAt) =>
    routeCancellation(services, call, runAt) ?? routeLiteSend(services, call, runAt),
  atLeader: store,
  stores: true,
  isSend: true,
  isLarge: isLargeBatch,
};

/** Producer requests: send, request-reply, end transaction and recall. */
export const sendMethods: Methods = {
  SEND_MESSAGE: send,
  SEND_MESSAGE_V2: send,
  SEND_BATCH_MESSAGE: send,
  SEND_REPLY_MESSAGE: { admit, here: reply },
  SEND_REPLY_MESSAGE_V2: { admit, here: reply },
  END_TRANSACTION: { route: routeDecision, atLeader: endTransaction },
  RECALL_MESSAGE: { route: routeRecall, atLeader: recall },
};

function admit({ quotas, ownGroup }: RemotingServices, { request, caller }: Call): void {
  const header = decodeSendHeader(request);
  const batch = header.isBatch ? scanBatch(header, request.body) : null;
  const sizeBytes = batch?.bodiesSizeBytes ?? request.body.length;
  quotas.admitSend(caller, header.topic, ownGroup, batch?.count ?? 1, sizeBytes);
}

function noteProducer(
  { registry, clock }: RemotingServices,
  { request, caller }: Call,
  connection: RemotingConnection,
): void {
  const { language, version } = request;
  const text = sentProperties(request);
  if (!text.includes(propertyName.TRANSACTION_PREPARED) && !text.includes(REPLY_TO)) return;
  // The send may have waited behind a large one, and nothing would remove this registration.
  if (connection.signal.aborted) return;
  const properties = parseProperties(text);
  const clientId = new Values({ [REPLY_TO]: properties.get(REPLY_TO) }).label(REPLY_TO, '');
  registry.remoting.produces(
    connection,
    { clientId, language, version, seenAtMs: clock.wallMs() },
    decodeSendHeader(request).producerGroup,
    caller,
  );
  if (caller.userName !== null)
    registry.remoting.requests(connection.id, clientId, properties.get(CORRELATION_ID));
}

/** Stores a send on the fast path, or else on the general path. */
function store(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { messaging, settings, disk, probe } = services;
  const header = decodeSendHeader(call.request);
  if (call.slicer !== undefined) return storeLarge(services, call, header);
  const { topic } = header;
  const plain = readPlainRemotingSend(
    header,
    call.request.body,
    call.peer,
    settings.maxMessageBytes,
  );
  const isRefused =
    disk.refusal !== null ||
    messaging.lacksReplicas ||
    (disk.refusedTopics.size > 0 && disk.refusedTopics.has(topic));
  if (plain === null || isRefused || isGroupTopic(topic) || messaging.placement.enforcesDrain)
    return storeMessages(services, call, header);
  return new Promise((resolve, failed) => {
    const stored = (result: SendResult): void => {
      probe.sent(topic, 1, plain.bodiesSizeBytes);
      resolve(sendResponse(services, topic, [plain], result));
    };
    const sender = senderOf(call, header.producerGroup);
    if (!messaging.sends.sendPlain(topic, plain, sender, { stored, failed }))
      resolve(storeMessages(services, call, header));
  });
}

function storeLarge(
  services: RemotingServices,
  call: Call,
  header: SendHeader,
): Promise<FrameContent> {
  const isOneWay = (call.request.flag & frameFlag.ONE_WAY) !== 0;
  const { deadlineMs, signal } = isOneWay ? { deadlineMs: Infinity, signal: null } : call;
  const batch = { sender: call.caller.userName ?? call.connectionId, deadlineMs, signal };
  return services.largeSends.alone(batch, () => storeMessages(services, call, header));
}

async function storeMessages(
  services: RemotingServices,
  call: Call,
  header: SendHeader,
): Promise<FrameContent> {
  const { messaging, ownGroup } = services;
  const { slicer, request } = call;
  const maxMessageBytes = bodyBytesMax(services);
  // A large batch is decoded and checked below.
  const parts = slicer === undefined ? decodeSendParts(header, request.body, maxMessageBytes) : [];
  checkSendFields(header, parts);
  if (parts.some(isCancellation) && !isGroupTopic(header.topic))
    return cancelTimer(services, header, parts[0]!, shareUserOf(call.caller));
  // Fail immediately, with a code that makes clients retry at another broker group.
  if (
    !messaging.placement.accepts({ chosenQueueId: chosenQueueOf(header) }) &&
    !isGroupTopic(header.topic)
  )
    throw new MqError(
      'FORBIDDEN',
      `broker group ${ownGroup} is being decommissioned; send to another broker group`,
    );
  const batch = header.isBatch ? parseProperties(header.properties) : null;
  if (
    batch !== null &&
    (timeWait(services, header, batch) !== null || isHalfMessage(header, batch))
  )
    throw waitInBatch();
  const sender = senderOf(call, header.producerGroup);
  const convert = (some: SendPart[], first: number, count: number): SentMessage[] => {
    if (slicer !== undefined) checkChunk(header, some);
    if (batch !== null) inheritTraceContext(batch, some, count);
    return some.map((part, i) =>
      sentMessage(services, header, part, call.peer, `${sender}/${first + i}`),
    );
  };
  let { topic } = header;
  let messages: readonly SentMessage[] =
    slicer === undefined
      ? convert(parts, 0, parts.length)
      : await slicer.run(batchSteps(header, request.body, maxMessageBytes, convert));
  if (isGroupTopic(topic))
    ({ topic, messages } = await retriedMessages(services, call, header, messages));
  const type = messaging.metadata.topic(topic)?.type;
  const creation =
    type === undefined && isSystemTopic(services, topic)
      ? createSystemTopic(services, topic)
      : admitSend(
          services,
          call.caller,
          topic,
          messages.every(isLite) ? 'LITE' : 'MIXED',
          Math.max(1, Math.min(header.queues, TEMPLATE_QUEUES)),
        );
  if (creation !== null) await creation;
  if (messaging.placement.enforcesDrain) checkDrain(services, call, header);
  const result = await messaging.sends.send(
    topic,
    messages,
    sender,
    slicer,
    shareUserOf(call.caller),
  );
  if (slicer?.isDue === true) await slicer.pause();
  countStored(services, topic, messages, result.outcomes);
  const ids = slicer && (await slicer.run(offsetIdSteps(services, topic, result, messages.length)));
  if (slicer?.isDue === true) await slicer.pause();
  return sendResponse(services, topic, messages, result, ids);
}

/**
 * A remoting send is not forwarded, because its result names the broker group that the client chose.
 * @throws MqError FORBIDDEN, after which a client tries another broker group
 */
function checkDrain(
  { messaging, ownGroup }: RemotingServices,
  { request }: Call,
  { topic }: SendHeader,
): void {
  // A one-way message that is refused is lost.
  if (isGroupTopic(topic) || (request.flag & frameFlag.ONE_WAY) !== 0) return;
  const config = messaging.metadata.topic(topic);
  if (config === null || ignoresDrain(config)) return;
  throw drainRefusal(ownGroup, 'this client has an outdated route or has chosen its queue');
}

function checkChunk(header: SendHeader, parts: readonly SendPart[]): void {
  checkSendFields(header, parts);
  if (parts.some(isCancellation) && !isGroupTopic(header.topic)) throw invalidCancellation();
}

function isLite(message: SentMessage): boolean {
  return message.messageType === messageType.LITE;
}

/** The trace topic, and the topics named after the cluster and the broker group. */
function isSystemTopic({ ownGroup, settings }: RemotingServices, name: string): boolean {
  return name === TRACE_TOPIC || name === ownGroup || name === settings.cluster;
}

function sentMessage(
  services: RemotingServices,
  header: SendHeader,
  part: SendPart,
  peer: string,
  seed: string,
): SentMessage {
  const { properties } = part;
  const wait = isHalfMessage(header, properties)
    ? decisionWait(services, header, properties)
    : timeWait(services, header, properties);
  properties.set(propertyName.REGION, REGION);
  // The responder derives the reply topic from the cluster name.
  if (properties.has(REPLY_TO)) properties.set('CLUSTER', services.settings.cluster);
  const placed = isGroupTopic(header.topic)
    ? null
    : placementFields(services.messaging.metadata.topic(header.topic), properties);
  const chosenQueueId = placed?.chosenQueueId ?? chosenQueueOf(header);
  const message = Object.assign(remotingMessage(part, header, peer, seed), placed, {
    chosenQueueId,
  });
  if (wait === null) return message;
  if (isLite(message))
    throw new MqError(
      'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
      'a delayed or transactional message cannot have a lite topic; leave one of them out',
    );
  if (header.isBatch) throw waitInBatch();
  if (chosenQueueId !== undefined)
    message.userProperties.push(propertyName.CHOSEN_QUEUE, String(chosenQueueId));
  const isTimer =
    properties.has(propertyName.TIMER_DELAY_MS) || properties.has(propertyName.TIMER_DELAY_SEC);
  if (isTimer && 'delayMs' in wait && !isGroupTopic(header.topic))
    message.userProperties.push(
      propertyName.TIMER_OUT_MS,
      String(services.clock.wallMs() + wait.delayMs),
    );
  return { ...message, ...wait };
}

function waitInBatch(): MqError {
  return new MqError(
    'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
    'a batch cannot contain delayed or transactional messages; send them individually',
  );
}

/** The offset message ids of the messages from index `from` up to `end`, separated by commas. */
function offsetIds(
  { stored, storeHost }: RemotingServices,
  topic: string,
  { queueId, firstQueueOffset, outcomes }: SendResult,
  from: number,
  end: number,
): string {
  const positions =
    outcomes?.slice(from, end).map((one) => {
      // The response has one code, so a batch fails if any of its parts failed.
      if (one.error !== null) throw one.error as Error;
      // A delayed or half message has no queue offset yet.
      return (
        one.position ?? stored.positionsOf(topic, one.queueId ?? queueId, one.offset, 1)[0] ?? 0
      );
    }) ?? stored.positionsOf(topic, queueId, firstQueueOffset + from, end - from);
  while (positions.length < end - from) positions.push(0);
  return encodeOffsetMessageIds(storeHost(), positions);
}

function* offsetIdSteps(
  services: RemotingServices,
  topic: string,
  result: SendResult,
  count: number,
): Steps<string> {
  const ids: string[] = [];
  for (let from = 0; from < count; from += IDS_PER_STEP) {
    ids.push(offsetIds(services, topic, result, from, Math.min(from + IDS_PER_STEP, count)));
    yield;
  }
  return ids.join(',');
}

function sendResponse(
  services: RemotingServices,
  topic: string,
  messages: readonly Pick<SentMessage, 'messageId'>[],
  result: SendResult,
  msgId = offsetIds(services, topic, result, 0, messages.length),
): FrameContent {
  const { queueId, firstQueueOffset, outcomes, slaveFailure } = result;
  const first = messages[0]!;
  const outcome = outcomes?.[0];
  const fields: Record<string, string> = {
    msgId,
    queueId: String(queueId),
    queueOffset: String(firstQueueOffset),
    transactionId: first.messageId,
    MSG_REGION: REGION,
    TRACE_ON: 'true',
  };
  if (outcome !== undefined && outcome.recallHandle !== '')
    fields['recallHandle'] = outcome.recallHandle;
  return { code: responseCode[slaveFailure ?? 'SUCCESS'], fields };
}

/** A client that has no address for the handle's broker group sends the recall to another one. */
function routeRecall(
  { directory, ownGroup }: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<FrameContent> | null {
  const named = peekRecallHandle(call.fields.text('recallHandle'))?.brokerGroup ?? ownGroup;
  if (named === ownGroup) return null;
  // The lookup makes the topic's broker groups known. This one refuses the handle of an unknown one.
  return directory
    .groupsOf(call.fields.topic())
    .then(() => runAt(directory.knows(named) ? named : ownGroup, call));
}

async function recall({ messaging }: RemotingServices, { fields }: Call): Promise<FrameContent> {
  const msgId = await messaging.timers.recall(fields.topic(), fields.text('recallHandle'));
  // Without the region, the Java client writes no trace record.
  return fieldsResponse({ msgId, MSG_REGION: REGION });
}

/** A producer responds to a check on the connection that carried it, which may lead to another broker group. */
function routeDecision(
  { messaging, ownGroup }: RemotingServices,
  call: Call,
  runAt: RunAt,
): Promise<FrameContent> | null {
  const named = call.fields.text('bname', ownGroup);
  if (named === ownGroup || !messaging.metadata.memberGroups().includes(named)) return null;
  return runAt(named, call);
}

/**
 * Whether a decision is about this half message. Its number does not tell, because each broker group
 * counts for itself. Clients name the message by its ID, or by its position in the log.
 */
async function isNamedBy(
  decision: Values,
  { topic, transactionId }: TransactionStatus,
  { transactions }: RemotingServices['messaging'],
): Promise<boolean> {
  const messageId = messageIdOf(transactionId);
  const named = decision.text('msgId', '');
  if (named === messageId) return true;
  if (![messageId, ''].includes(decision.text('transactionId', ''))) return false;
  const position =
    named === '' ? decision.integer('commitLogOffset') : decodeOffsetMessageId(named)?.position;
  const record = await transactions.message(topic, transactionId);
  return record !== null && storedPhysicalOffset(record) === position;
}

async function endTransaction(
  { messaging, probe }: RemotingServices,
  { fields, caller }: Call,
): Promise<FrameContent> {
  const decision = fields.integer('commitOrRollback');
  const commit = decision === sysFlag.TRANSACTION_COMMIT;
  if (!commit && decision !== sysFlag.TRANSACTION_ROLLBACK) return SUCCESS;
  const half = messaging.transactions.byNumber(fields.integer('tranStateTableOffset'));
  const topic = half?.topic ?? fields.text('topic', '');
  if (topic !== '') caller.require(onTopic(topic, 'Pub'));
  if (
    half === null ||
    producerGroupOf(half.clientId) !== fields.text('producerGroup') ||
    !(await isNamedBy(fields, half, messaging))
  ) {
    throw new MqError(
      'INVALID_TRANSACTION_ID',
      `this producer group has no open transaction ${fields.text('msgId', '')}; it may already be committed or rolled back`,
    );
  }
  const source = fields.flag('fromTransactionCheck')
    ? transactionSource.SERVER_CHECK
    : transactionSource.CLIENT;
  const sizeBytes = await messaging.transactions.end(
    half.topic,
    half.transactionId,
    commit,
    source,
  );
  if (sizeBytes > 0) probe.sent(half.topic, 1, sizeBytes, 'transaction');
  return SUCCESS;
}

/** @param key with access control, only the client that sent this request gets the reply */
async function pushReply(
  { remoting, messaging, ownGroup }: RemotingServices,
  name: string,
  key: string | null,
  frame: Buffer,
): Promise<FrameContent | null> {
  if (key !== null) {
    const others = messaging.metadata.brokerGroups().filter((group) => group.name !== ownGroup);
    return remoting.reply(
      key,
      frame,
      REPLY_TIMEOUT_MS,
      others.flatMap(({ replicas }) => replicas),
    );
  }
  const [client] = await remoting.find({ kind: 'client', name });
  return client === undefined ? null : remoting.invoke(client, frame, REPLY_TIMEOUT_MS);
}

/** Request-reply: pushes the reply to the waiting client without storing it. */
async function reply(
  services: RemotingServices,
  { request, peer, caller }: Call,
): Promise<FrameContent> {
  const { clock, bodies, settings } = services;
  const storeHost = services.storeHost();
  caller.require(onTopic(`${settings.cluster}_REPLY_TOPIC`, 'Pub'));
  const header = decodeSendHeader(request);
  const named = parseProperties(header.properties);
  const name = named.get(REPLY_TO);
  const { producerGroup, topic, queueId, flag, properties } = header;
  // Every client reads zlib, which a remoting sender may declare without a type.
  const sent = compressionOf(header.sysFlag);
  const converted =
    sent === 'lz4' || sent === 'zstd'
      ? await bodies.convertBody(request.body, sent, ZLIB_READER)
      : null;
  const content = fieldsResponse({
    producerGroup,
    topic,
    queueId,
    flag,
    properties,
    defaultTopic: topic,
    defaultTopicQueueNums: 1,
    sysFlag:
      converted === null ? header.sysFlag : withCompression(header.sysFlag, converted.compression),
    bornTimestamp: header.bornTimestampMs,
    reconsumeTimes: 0,
    bornHost: peer,
    storeHost: formatStoredHost(storeHost.bytes, 0, storeHost.ipv6),
    storeTimestamp: clock.wallMs(),
  });
  const frame = encodeFrame({
    ...content,
    code: requestCode.PUSH_REPLY_MESSAGE_TO_CLIENT,
    body: converted?.body ?? request.body,
  });
  const key = caller.isChecked ? requestKey(name ?? '', named.get(CORRELATION_ID)) : null;
  const response = name === undefined ? null : await pushReply(services, name, key, frame);
  if (response?.code !== responseCode.SUCCESS)
    throw new MqError(
      'PRECONDITION_FAILED',
      `the reply did not reach client ${name}: it is not connected to this broker group, ${key === null ? '' : 'sent no such request, '}or did not respond`,
    );
  return fieldsResponse({ msgId: encodeOffsetMessageId(storeHost, 0), queueId, queueOffset: 0 });
}
