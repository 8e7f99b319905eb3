/* Prepares a trial, and observes the effect of its request, with complete requests that both brokers serve. */
import { setTimeout as pause } from 'node:timers/promises';
import {
  deadLetterTopic,
  decodeOffsetMessageId,
  messagesIn,
  parseJsonBody,
  responseCode,
  retryTopic,
  type StoredMessage,
} from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import * as java from './java-requests.js';
import { type Trial } from './trial.js';
import { type Tree } from './variants.js';

export const QUEUE_IDS = [0, 1];
const MARKER = 'marker';
const POLL_MS = 100;

export const succeeded = ({ code }: Frame): boolean => code === responseCode.SUCCESS;
export const bodyOf = ({ body }: StoredMessage): string => body.toString();

/** Polls until `read` returns a text; '' after the timeout. */
export async function eventually(t: Trial, read: () => Promise<string>): Promise<string> {
  for (const endMs = Date.now() + t.target.timeoutMs; ; await pause(POLL_MS)) {
    const found = await read();
    if (found !== '' || Date.now() > endMs) return found;
  }
}

export async function createTopic(t: Trial): Promise<void> {
  await t.ok('UPDATE_AND_CREATE_TOPIC', java.createTopic(t.name, QUEUE_IDS.length));
}

export async function createGroup(t: Trial): Promise<void> {
  await t.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: t.name });
}

/** Creates the topic and the group. Each queue gets the messages `a`, `b`, `c` and `d`; only `c` has `TagB`. */
export async function fill(t: Trial): Promise<void> {
  await createTopic(t);
  await createGroup(t);
  for (const e of QUEUE_IDS) {
    const parts = ['a', 'b', 'c', 'd'].map((letter) => letter + e);
    for (const body of parts) {
      const own = java.properties(t.name + body, body.startsWith('c') ? { TAGS: 'TagB' } : {});
      await t.ok('SEND_MESSAGE_V2', java.send(t.name, own, { e }), body);
    }
  }
  await eventually(t, async () => ((await read(t, t.name, 1)).length === 4 ? 'all' : ''));
}

export async function read(t: Trial, topic: string, queueId: number): Promise<StoredMessage[]> {
  const own = { topic, queueId, queueOffset: 0, sysFlag: 4, subscription: '*' };
  const fields = { ...java.pull(t.name), consumerGroup: 'TOOLS_CONSUMER', ...own };
  return messagesIn(await t.call('PULL_MESSAGE', fields));
}

/** What a consumer sees of a message. */
function describe(t: Trial, message: StoredMessage): string {
  const { properties, topic, queueId, flag, reconsumeTimes, bornTimestampMs } = message;
  const id = properties.get('UNIQ_KEY');
  const isOwnId = ['', bodyOf(message)].some((seed) => id === java.messageId(t.name + seed));
  const body = /^\w+$/.test(bodyOf(message)) ? bodyOf(message) : 'binary';
  const facts = {
    id: isOwnId ? 'sent' : 'other',
    tag: properties.get('TAGS'),
    keys: properties.get('KEYS')?.replace(' ', '+'),
    color: properties.get('color'),
    origin: properties.get('RETRY_TOPIC'),
    flag,
    retries: reconsumeTimes || undefined,
    born: bornTimestampMs === java.BORN_MS ? undefined : 'other',
  };
  const known = Object.entries(facts).filter(([, value]) => value !== undefined);
  return [`${body} in ${topic}/${queueId}`, ...known.map((one) => one.join('='))].join(' ');
}

/** The messages that consumers get now. RocketMQ indexes them later, but in order, so a marker follows them. */
export async function delivered(t: Trial): Promise<string> {
  const id = { UNIQ_KEY: java.messageId(`${Math.random()}`) };
  await t.ok('SEND_MESSAGE_V2', java.send(t.name, id, { e: 0 }), MARKER);
  const isMarker = ({ messageId }: StoredMessage): boolean => messageId === id.UNIQ_KEY;
  await eventually(t, async () => ((await read(t, t.name, 0)).some(isMarker) ? MARKER : ''));
  const messages: StoredMessage[] = [];
  for (const queueId of QUEUE_IDS) messages.push(...(await read(t, t.name, queueId)));
  const sent = messages.filter((one) => bodyOf(one) !== MARKER);
  return sent.map((one) => describe(t, one)).join(', ');
}

/** The retry or the dead letter that a request has stored. */
export function returned(t: Trial, response: Frame): Promise<string> {
  const look = async (): Promise<string> => {
    const retries = await read(t, retryTopic(t.name), 0);
    const letters = await read(t, deadLetterTopic(t.name), 0);
    return [...retries, ...letters].map((one) => describe(t, one)).join(', ');
  };
  return succeeded(response) ? eventually(t, look) : look();
}

/** The header that ends the transaction of a half message. */
export function decision(t: Trial, { fields }: Frame, commitOrRollback: number): Tree {
  const msgId = fields['transactionId'] ?? java.messageId(t.name);
  return {
    topic: t.name,
    producerGroup: t.name,
    tranStateTableOffset: Number(fields['queueOffset']),
    commitLogOffset: decodeOffsetMessageId(fields['msgId']!)!.position,
    commitOrRollback,
    fromTransactionCheck: false,
    msgId,
    transactionId: msgId,
    bname: java.BROKER,
  };
}

/** The group's offsets above 0. RocketMQ 4 reports a missing one as 0. */
export async function committed(t: Trial): Promise<string> {
  const found: string[] = [];
  for (const queueId of QUEUE_IDS) {
    const query = { ...java.groupQueue(t.name, queueId), setZeroIfNotFound: false };
    const { offset = '0' } = (await t.call('QUERY_CONSUMER_OFFSET', query)).fields;
    if (Number(offset) > 0) found.push(`offset ${offset} in queue ${queueId}`);
  }
  return found.join(', ');
}

/** The IDs in a JSON response that lists clients. */
export function clientsIn(response: Frame): string {
  if (!succeeded(response)) return '';
  const { consumerIdList, connectionSet = [] } = parseJsonBody<{
    consumerIdList?: (string | null)[];
    connectionSet?: { clientId?: string }[];
  }>(response);
  const ids = consumerIdList ?? connectionSet.map(({ clientId }) => clientId);
  return ids.map((id) => id ?? 'without ID').join();
}

/** The members of the consumer group and of the producer group. */
export async function members(t: Trial): Promise<Record<'consumer' | 'producer', string>> {
  return {
    consumer: clientsIn(await t.call('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: t.name })),
    producer: clientsIn(await t.call('GET_PRODUCER_CONNECTION_LIST', { producerGroup: t.name })),
  };
}

export function lockedIn(response: Frame): number[] {
  if (!succeeded(response)) return [];
  const { lockOKMQSet } = parseJsonBody<{ lockOKMQSet: { queueId: number }[] }>(response);
  return lockOKMQSet.map(({ queueId }) => queueId).sort();
}

/** The queues that another client can lock. */
export async function lockable(t: Trial): Promise<number[]> {
  return lockedIn(await t.ok('LOCK_BATCH_MQ', {}, java.lock(t.name, 'rival', QUEUE_IDS)));
}

/** The queues and the permission of the topic; '' if it does not exist. */
export async function topicConfig(t: Trial): Promise<string> {
  const { topicConfigTable } = parseJsonBody<{
    topicConfigTable: Record<string, Record<string, number>>;
  }>(await t.ok('GET_ALL_TOPIC_CONFIG', {}));
  const config = topicConfigTable[t.name];
  if (config === undefined) return '';
  return `read=${config['readQueueNums']} write=${config['writeQueueNums']} perm=${config['perm']}`;
}

/** Pops queue 1, and returns the header that names each message in an acknowledgment. */
export async function popped(t: Trial, invisibleMs: number): Promise<Tree[]> {
  const response = await t.ok('POP_MESSAGE', java.pop(t.name, invisibleMs));
  const { popTime, reviveQid } = response.fields;
  return messagesIn(response).map(({ properties, queueOffset: offset }) => ({
    ...java.groupQueue(t.name),
    // The client builds it unless the broker has.
    extraInfo:
      properties.get('POP_CK') ??
      `0 ${popTime} ${invisibleMs} ${reviveQid} 0 ${java.BROKER} 1 ${offset}`,
    offset,
  }));
}

/** Pops until the message `last` has returned. @returns the bodies of all that have returned */
export async function poppedAgain(t: Trial, last: string): Promise<string[]> {
  const bodies: string[] = [];
  await eventually(t, async () => {
    const fields = { ...java.pop(t.name, 3_600_000), queueId: -1, pollTime: 0 };
    const messages = messagesIn(await t.call('POP_MESSAGE', fields));
    bodies.push(...messages.map(bodyOf).filter((body) => body.endsWith('1')));
    return bodies.includes(last) ? last : '';
  });
  return bodies.sort();
}
