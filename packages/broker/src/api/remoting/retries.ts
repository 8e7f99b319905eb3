import { onOrigin, onTopic, type Caller, shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  compressionOf,
  deadLetterProperty,
  deadLetterReason,
  deadLetterTopic,
  decodeStoredMessage,
  delayOfLevel,
  encodeStoredMessage,
  groupOfGroupTopic,
  PLAIN_READER,
  prepareStoredMessage,
  propertyName,
  remotingSdk,
  reservedPropertyNames,
  retryTopic,
  retryWaitMs,
  storedBodySizeBytes,
  shownMessageId,
  storedReconsumeTimes,
  SUCCESS,
  type SendHeader,
  type StoredMessage,
  checkBody,
  largeMessageLimits,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { DECOMPRESSED_BYTES_MAX } from '../../leader/common/body-converter.js';
import {
  copyAsFits,
  copyIfFits,
  countOf,
  type Origin,
} from '../../leader/dead-letters/failed-copies.js';
import { recordOf } from '../../leader/query/found-message.js';
import { type SentMessage } from '../../messaging.js';
import { checkDiskSpace, clientBodyBytesMax } from '../common/send-admission.js';
import { groupBehavior } from '../common/services.js';
import {
  requireOwnQueue,
  openGroupTopic,
  senderOf,
  type Call,
  type Methods,
  type RemotingServices,
} from './call.js';
import { admitsRead, readTestOf } from '../common/retry-permissions.js';

/** The delay level of the first retry. Each further retry uses the next level. */
const FIRST_LEVEL = 3;

/** What the broker and the consumer have added to a message by the time it is sent again. */
const ADDED_NAMES: ReadonlySet<string> = new Set([
  propertyName.RETRY_TOPIC,
  propertyName.SHORT_ORIGIN,
  propertyName.DEFERRED_AT,
  propertyName.ORIGIN_MESSAGE_ID,
  propertyName.DLQ_ORIGIN_TOPIC,
  propertyName.REGION,
  propertyName.DELAY_LEVEL,
  propertyName.CHOSEN_QUEUE,
  'MIN_OFFSET',
  'MAX_OFFSET',
  'CONSUME_START_TIME',
  'RECONSUME_TIME',
  'MAX_RECONSUME_TIMES',
  '1ST_POP_TIME',
]);

const REMOVED_BY_RESEND: ReadonlySet<string> = new Set(Object.values(deadLetterProperty));

/**
 * Consumer retries. A remoting consumer sends a failed message back and continues. The broker
 * stores a delayed copy in `%RETRY%group`, or a dead letter in `%DLQ%group`.
 */
export const retryMethods: Methods = {
  CONSUMER_SEND_MSG_BACK: { atLeader: sendBack, stores: true },
};

async function sendBack(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { messaging } = services;
  const { fields } = call;
  requireOwnQueue(services, call);
  checkDiskSpace(services);
  const group = fields.group('group');
  const level = fields.integer('delayLevel', 0);
  const position = fields.between('offset', 0, Number.MAX_SAFE_INTEGER);
  const read = (): Promise<Buffer> =>
    recordAt(services, call.caller, position, fields.text('originMsgId', ''));
  if (services.quotas.isActive) {
    // The message is read twice, so that a waiting request does not keep it in memory.
    const sizeBytes = await read().then((record) => storedBodySizeBytes(record));
    await services.quotas.admitSendBack(call.caller, retryTopic(group), sizeBytes);
  }
  const failed = await read();
  const isOwn = await messaging.lanes.maySendBack(group, failed);
  messaging.lanes.checkWrite(group);
  if (!isOwn)
    throw messaging.lanes.refusal(
      `the message at commit log position ${position} does not belong to lane ${group}; send it back as the consumer group that received it`,
    );
  const retries = Math.min(storedReconsumeTimes(failed) + 1, 0x7fff_ffff);
  const isDead =
    level < 0 ||
    retries > retriesMax(services, call, group, fields.integer('maxReconsumeTimes', -1));
  const topic = isDead ? deadLetterTopic(group) : retryTopic(group);
  await openGroupTopic(services, call, group, topic);
  const copies = messaging.failedCopies;
  const origin = copies.originOf(failed, group);
  const reason = level < 0 ? deadLetterReason.REJECTED : deadLetterReason.ATTEMPTS_USED_UP;
  const copy = isDead
    ? sentCopy(copies.deadLetter(failed, group, origin, { reason, attempts: retries }, retries))
    : sentCopy(
        copies.retry(failed, group, origin, retries),
        waitMs(services, group, level, retries),
      );
  // The request is small, but its copy takes as much of the proposal queue as a send.
  const user = shareUserOf(call.caller);
  services.memory.enter(failed.length, user);
  let outcomes;
  try {
    ({ outcomes } = await messaging.sends.send(topic, [copy], senderOf(call), undefined, user));
  } finally {
    services.memory.leave(failed.length, user);
  }
  if (outcomes !== null && outcomes[0]!.error !== null) throw outcomes[0]!.error as Error;
  if (isDead) messaging.probe.deadLetters.add(origin.topic, group, 1);
  messaging.outcomes.countSentBack(group);
  services.probe.traffic.countSentBack(origin.topic, group);
  return SUCCESS;
}

/**
 * The message at a commit log position, as it is stored.
 * @param id the message id that the consumer expects there, or ''
 * @throws MqError MESSAGE_NOT_FOUND, also if the caller may not consume the message
 */
async function recordAt(
  services: RemotingServices,
  caller: Caller,
  position: number,
  id: string,
): Promise<Buffer> {
  const { stored, tables } = services;
  const record = await stored.at(position);
  // After a divergence, a lost message may have had this position too.
  const needsId = id !== '' && position >= (tables.divergences.list[0]?.position ?? Infinity);
  const isReadable = record !== null && admitsRead(services, caller, record, 'Sub');
  if (isReadable && (!needsId || (shownMessageId(record) ?? id) === id)) return record;
  throw new MqError(
    'MESSAGE_NOT_FOUND',
    `the message is not stored at commit log position ${position}; retention may have deleted it, or a promotion or a restore has lost it`,
  );
}

/**
 * Resolves a direct send to a retry or dead-letter topic. Orderly consumers send directly when they
 * give up on a message; others do when send-back failed.
 * @returns the topic to store in, and the messages to store
 */
export async function retriedMessages(
  services: RemotingServices,
  call: Call,
  header: SendHeader,
  sent: readonly SentMessage[],
): Promise<{ readonly topic: string; readonly messages: readonly SentMessage[] }> {
  checkDiskSpace(services);
  const { failedCopies: copies, probe, outcomes } = services.messaging;
  const { retries } = header;
  const group = groupOfGroupTopic(header.topic) ?? '';
  const isDead =
    header.topic !== retryTopic(group) ||
    retries > retriesMax(services, call, group, header.retriesMax) ||
    services.messaging.consumerTable.hasLocks(group);
  const topic = isDead ? deadLetterTopic(group) : header.topic;
  services.messaging.lanes.checkWrite(group);
  await openGroupTopic(services, call, group, topic);

  const messages: SentMessage[] = [];
  for (const message of sent) {
    if (call.slicer?.isDue === true) await call.slicer.pause();
    // Together, the two kinds of properties may exceed the size limit.
    const pairs = pairsOf(message);
    const added = pairs.filter(([name]) => ADDED_NAMES.has(name));
    const own = pairs.filter(([name]) => !ADDED_NAMES.has(name));
    const recordWith = (changes: Partial<SentMessage>): Buffer =>
      encodeStoredMessage(prepareStoredMessage({ ...message, ...changes }, header.topic));
    const claim = recordWith({ tag: null, keys: [], userProperties: added.flat() });
    const claimed = copies.claimedOrigin(claim, group);
    // Consumers never send a batch, and the lookup costs disk reads.
    const found = header.isBatch
      ? null
      : await failedOriginal(services, call.caller, message, claim, group);
    if (found === null) {
      for (const permission of onOrigin(header.topic, claimed.topic))
        call.caller.require(permission);
      checkBody(message.body, clientBodyBytesMax(services) + largeMessageLimits.retryGrowthBytes);
    }
    const { record, origin } = found ?? {
      record: copyAsFits(recordWith({ userProperties: own.flat() }), {
        properties: Object.fromEntries(added),
      }),
      origin: claimed,
    };
    // An application that sends to the dead-letter topic may give its own cause.
    const given = new Map(own);
    const cause = {
      reason: given.get(deadLetterProperty.REASON) ?? deadLetterReason.ATTEMPTS_USED_UP,
      attempts: countOf(given.get(deadLetterProperty.ATTEMPTS)) ?? retries,
    };
    const copy = isDead
      ? copies.deadLetter(record, group, origin, cause, retries)
      : copies.retry(record, group, origin, retries);
    outcomes.countSentBack(group);
    messages.push(sentCopy(copy, topic === header.topic ? delayOf(services, message) : 0));
    if (topic !== header.topic) probe.deadLetters.add(origin.topic || topic, group, 1);
  }
  return { topic, messages };
}

function delayOf(
  { clock }: RemotingServices,
  { delayMs, deliveryTimestampMs }: SentMessage,
): number {
  return delayMs ?? Math.max(0, (deliveryTimestampMs ?? 0) - clock.wallMs());
}

/**
 * Finds the stored message that a consumer sent again. The consumer's own copy has another born
 * time, born host and compression, and its topic lacks the namespace.
 * @returns the original with the properties that the consumer changed; null if this broker group
 *   does not store it, or if `group` is a lane to which it does not belong
 */
async function failedOriginal(
  services: RemotingServices,
  caller: Caller,
  failed: SentMessage,
  claim: Buffer,
  group: string,
): Promise<{ readonly record: Buffer; readonly origin: Origin } | null> {
  const copies = services.messaging.failedCopies;
  const named = copies.namedTopic(claim);
  if (named === '') return null;
  const sent = decodeStoredMessage(claim);
  const body = await plainBody(services, sent);
  const mayRead = readTestOf(services, caller, 'Sub');
  for (const topic of new Set([
    copies.claimedOrigin(claim, group).topic,
    named,
    retryTopic(group),
  ])) {
    const { messages } = await services.stored.byId(
      sent.messageId,
      topic,
      shareUserOf(caller),
      mayRead,
    );
    for (const found of messages.toReversed()) {
      const { state, message } = found;
      if (state !== 'VISIBLE' || message.flag !== sent.flag) continue;
      // A producer may send different bodies under one id.
      if (!body.equals(await plainBody(services, message))) continue;
      const record = recordOf(found);
      if (!(await services.messaging.lanes.maySendBack(group, record))) continue;
      const properties = changedProperties(message, failed);
      const origin = copies.originOf(record, group);
      // Without a queue, a resend does not publish the consumer's changes in the topic.
      const isPublishable =
        Object.keys(properties).every((name) => REMOVED_BY_RESEND.has(name)) ||
        caller.may(onTopic(origin.topic, 'Pub'));
      return {
        // Refusing changes that do not fit would make the consumer retry forever.
        record: copyIfFits(record, { properties }) ?? record,
        origin: isPublishable ? origin : { ...origin, queueId: null, queueOffset: null },
      };
    }
  }
  return null;
}

/** The decompressed body, or the stored bytes if they are malformed. */
async function plainBody(
  { bodies }: RemotingServices,
  { body, sysFlag }: StoredMessage,
): Promise<Buffer> {
  const compression = compressionOf(sysFlag);
  if (compression === null) return body;
  return bodies.convertBody(body, compression, PLAIN_READER, DECOMPRESSED_BYTES_MAX).then(
    (plain) => plain.body,
    () => body,
  );
}

/** The tag, keys and user properties that a listener set before the message was sent again. */
function changedProperties(original: StoredMessage, sent: SentMessage): Record<string, string> {
  const pairs = pairsOf(sent).filter(([name]) => !reservedPropertyNames.has(name));
  if (sent.tag !== null) pairs.push([propertyName.TAGS, sent.tag]);
  if (sent.keys.length > 0) pairs.push([propertyName.KEYS, sent.keys.join(' ')]);
  return Object.fromEntries(
    pairs.filter(([name, value]) => value !== original.properties.get(name)),
  );
}

function pairsOf({ userProperties }: SentMessage): [name: string, value: string][] {
  return userProperties.flatMap((name, i) => (i % 2 === 0 ? [[name, userProperties[i + 1]!]] : []));
}

/** A copy as a send, which stores it once even if the request is forwarded twice. */
function sentCopy(record: Buffer, delayMs = 0): SentMessage {
  const unplaced = { messageGroup: null, liteTopic: null, priority: null };
  return { ...decodeStoredMessage(record), ...unplaced, record, delayMs };
}

function retriesMax(
  services: RemotingServices,
  { request }: Call,
  group: string,
  requested: number,
): number {
  const isSet = requested >= 0 && remotingSdk.setsRetryLimit(request);
  return isSet ? requested : groupBehavior(services, group).maxAttempts - 1;
}

function waitMs(services: RemotingServices, group: string, level: number, retries: number): number {
  const { retryPolicy } = groupBehavior(services, group);
  if (level === 0 && retryPolicy !== undefined)
    return Math.round(retryWaitMs(retryPolicy, retries));
  return delayOfLevel(services.delayLevelsMs, level === 0 ? FIRST_LEVEL + retries - 1 : level);
}
