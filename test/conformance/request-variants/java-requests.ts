/* The headers and bodies that the Java client 5.5.0 sends. `name` is the topic, the group and the client ID. */
import { hash } from 'node:crypto';
import { type StoredMessage } from '@raftmq/protocol';
import { type Tree } from './variants.js';

export const BROKER = 'broker-a';
export const BORN_MS = 1_700_000_000_000;
const SUB_VERSION = 1_700_000_000_001;
/** Java's hash code of `TagA`. */
const TAG_CODE = 2_598_919;

export const messageId = (seed: string): string => hash('md5', seed, 'hex').toUpperCase();

export function properties(seed: string, more: Tree = {}): Tree {
  const UNIQ_KEY = messageId(seed);
  return { KEYS: 'k1 k2', UNIQ_KEY, WAIT: 'true', TAGS: 'TagA', color: 'red', ...more };
}

export function send(name: string, i = properties(name), more: Tree = {}): Tree {
  const queue = { a: name, b: name, c: 'TBW102', d: 4, e: 1 };
  return { ...queue, f: 0, g: BORN_MS, h: 7, i, j: 0, k: false, m: false, n: BROKER, ...more };
}

export function sendV1(name: string): Tree {
  return {
    producerGroup: name,
    topic: name,
    defaultTopic: 'TBW102',
    defaultTopicQueueNums: 4,
    queueId: 1,
    sysFlag: 0,
    bornTimestamp: BORN_MS,
    flag: 7,
    properties: properties(name),
    reconsumeTimes: 0,
    unitMode: false,
    batch: false,
    bname: BROKER,
  };
}

export const halfMessage = (name: string): Tree =>
  send(name, properties(name, { TRAN_MSG: 'true', PGROUP: name }), { f: 4 });

export const queue = (name: string, queueId = 1): Tree => ({ topic: name, queueId, bname: BROKER });

export const groupQueue = (name: string, queueId = 1): Tree => ({
  consumerGroup: name,
  ...queue(name, queueId),
});

/** A pull with `sysFlag` 3, as from a push consumer: it commits, and has no filter. */
export function pull(name: string): Tree {
  return {
    ...groupQueue(name),
    queueOffset: 1,
    maxMsgNums: 32,
    sysFlag: 3,
    commitOffset: 1,
    suspendTimeoutMillis: 15_000,
    subVersion: SUB_VERSION,
    expressionType: 'TAG',
    maxMsgBytes: 262_144,
  };
}

export function pop(name: string, invisibleTime: number): Tree {
  return {
    ...groupQueue(name),
    maxMsgNums: 32,
    invisibleTime,
    pollTime: 100,
    // RocketMQ refuses a poll whose time has passed by the client's clock, as on a busy machine.
    bornTime: Date.now() + 2_000,
    initMode: 0,
    expType: 'TAG',
    exp: 'TagA',
    order: false,
  };
}

export function subscription(topic: string): Tree {
  return {
    classFilterMode: false,
    codeSet: [TAG_CODE],
    expressionType: 'TAG',
    subString: 'TagA',
    subVersion: SUB_VERSION,
    tagsSet: ['TagA'],
    topic,
  };
}

export function heartbeat(name: string): Tree {
  const consumer = {
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    consumeType: 'CONSUME_PASSIVELY',
    groupName: name,
    messageModel: 'CLUSTERING',
    subscriptionDataSet: [subscription(name)],
    unitMode: false,
  };
  return {
    clientID: name,
    consumerDataSet: [consumer],
    heartbeatFingerprint: 0,
    producerDataSet: [{ groupName: name }],
    withoutSub: false,
  };
}

export function lock(name: string, clientId = name, queueIds = [1]): Tree {
  const mqSet = queueIds.map((queueId) => ({ brokerName: BROKER, queueId, topic: name }));
  return { clientId, consumerGroup: name, mqSet, onlyThisBroker: false };
}

export function sendBack(name: string, failed: StoredMessage, maxReconsumeTimes: number): Tree {
  return {
    offset: failed.physicalOffset,
    group: name,
    delayLevel: 0,
    originMsgId: failed.messageId,
    originTopic: name,
    unitMode: false,
    maxReconsumeTimes,
    bname: BROKER,
  };
}

export function createTopic(topic: string, queues: number): Tree {
  return {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: queues,
    writeQueueNums: queues,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false,
    attributes: '',
    force: false,
  };
}
