/* The requests under test. Each prepares its state, sends the variant, and describes the effect. */
import { messagesIn, parseJsonBody, retryTopic, type RequestName } from '@raftmq/protocol';
import * as effects from './effects.js';
import { bodyOf, createTopic, decision, delivered, fill, succeeded } from './effects.js';
import * as java from './java-requests.js';
import { type Trial } from './trial.js';
import { type Request, type Tree } from './variants.js';

/** @returns what an application observes; '' if the request has had no effect */
type Run = (t: Trial) => Promise<string>;

const COMMIT = 8;
const ROLLBACK = 12;
const HOUR_MS = 3_600_000;
/** Long enough for an acknowledgment on a busy machine. */
const INVISIBLE_MS = 10_000;

/** The requests that RocketMQ 4.9 does not have. */
export const SINCE_5 = ['lite pull', 'POP', 'ack', 'change invisible time', 'query assignment'];
/** The requests whose frame is varied too. */
export const WITH_FRAME = ['send', 'heartbeat', 'pull', 'send-back at the limit'];

const labeled = (facts: Record<string, string>): string =>
  Object.entries(facts)
    .flatMap(([label, value]) => (value === '' ? [] : `${label} ${value}`))
    .join('; ');

const send =
  (
    name: RequestName,
    header: (name: string) => Tree,
    body: (name: string) => Request['body'] = () => 'm',
  ): Run =>
  async (t) => {
    await createTopic(t);
    const response = await t.vary(name, header(t.name), body(t.name));
    return (await delivered(t)) || (succeeded(response) ? 'held' : '');
  };

/** A consumer that gives up on a message, or whose send-back has failed. */
const sendToRetryTopic =
  (j: number, l: number): Run =>
  async (t) => {
    await effects.createGroup(t);
    await t.ok('HEART_BEAT', {}, java.heartbeat(t.name));
    const added = { RETRY_TOPIC: t.name, RECONSUME_TIME: `${j}`, MAX_RECONSUME_TIMES: `${l}` };
    const properties = java.properties(t.name, { ...added, DELAY: '3' });
    const header = java.send(t.name, properties, { b: retryTopic(t.name), e: 0, j, l });
    return effects.returned(t, await t.vary('SEND_MESSAGE_V2', header, 'm'));
  };

const endTransaction =
  (commitOrRollback: number): Run =>
  async (t) => {
    await createTopic(t);
    const half = await t.ok('SEND_MESSAGE_V2', java.halfMessage(t.name), 'm');
    const response = await t.vary('END_TRANSACTION', decision(t, half, commitOrRollback));
    const found = await delivered(t);
    // RocketMQ accepts a commit after a rollback, so only the code shows a rollback.
    return found || (commitOrRollback === ROLLBACK && succeeded(response) ? 'not delivered' : '');
  };

const pull =
  (name: RequestName, more: Tree): Run =>
  async (t) => {
    await fill(t);
    await t.ok('HEART_BEAT', {}, java.heartbeat(t.name));
    const response = await t.vary(name, { ...java.pull(t.name), ...more });
    const got = messagesIn(response).map(bodyOf).join();
    // The response need not wait for the commit.
    const commits = got !== '' && more['sysFlag'] === undefined;
    const read = (): Promise<string> => effects.committed(t);
    return labeled({ got, committed: await (commits ? effects.eventually(t, read) : read()) });
  };

const offsetQuery =
  (name: RequestName, header: (name: string) => Tree): Run =>
  async (t) => {
    await fill(t);
    await t.ok('UPDATE_CONSUMER_OFFSET', { ...java.groupQueue(t.name), commitOffset: 2 });
    const response = await t.vary(name, header(t.name));
    return labeled({ offset: (succeeded(response) && response.fields['offset']) || '' });
  };

const sendBack =
  (maxReconsumeTimes: number): Run =>
  async (t) => {
    await fill(t);
    const [failed] = await effects.read(t, t.name, 1);
    const header = java.sendBack(t.name, failed!, maxReconsumeTimes);
    return effects.returned(t, await t.vary('CONSUMER_SEND_MSG_BACK', header));
  };

export const REQUESTS: Readonly<Record<string, Run>> = {
  send: send('SEND_MESSAGE_V2', java.send),
  'send V1': send('SEND_MESSAGE', java.sendV1),
  'delayed send': send('SEND_MESSAGE_V2', (name) =>
    java.send(name, java.properties(name, { DELAY: '2' })),
  ),
  batch: send(
    'SEND_BATCH_MESSAGE',
    (name) =>
      java.send(name, { UNIQ_KEY: java.messageId('batch'), WAIT: 'true' }, { h: 0, m: true }),
    (name) => ['part0', 'part1'].map((body) => java.properties(name + body)),
  ),
  async 'send to a new topic'(t) {
    await t.vary('SEND_MESSAGE_V2', java.send(t.name, { WAIT: 'true' }), 'm');
    const config = await effects.topicConfig(t);
    return labeled({ topic: config, delivered: config && (await delivered(t)) });
  },
  'send of a retry': sendToRetryTopic(1, 16),
  'send of a dead letter': sendToRetryTopic(3, 2),

  async 'half message'(t) {
    await createTopic(t);
    const half = await t.vary('SEND_MESSAGE_V2', java.halfMessage(t.name), 'm');
    const early = await delivered(t);
    if (early !== '' || !succeeded(half)) return labeled({ 'before the commit': early });
    await t.call('END_TRANSACTION', decision(t, half, COMMIT));
    return labeled({ 'after the commit': await delivered(t) });
  },
  commit: endTransaction(COMMIT),
  rollback: endTransaction(ROLLBACK),

  async heartbeat(t) {
    await fill(t);
    await t.vary('HEART_BEAT', {}, java.heartbeat(t.name));
    const members = await effects.members(t);
    if (members.consumer === '') return labeled(members);
    const pulled = await t.call('PULL_MESSAGE', {
      ...java.pull(t.name),
      sysFlag: 0,
      subVersion: 0,
    });
    return labeled({ ...members, pulls: messagesIn(pulled).map(bodyOf).join() });
  },
  async unregister(t) {
    await t.ok('HEART_BEAT', {}, java.heartbeat(t.name));
    const header = { clientID: t.name, consumerGroup: t.name, bname: java.BROKER };
    await t.vary('UNREGISTER_CLIENT', header);
    return (await effects.members(t)).consumer === '' ? 'left the group' : '';
  },
  async 'member list'(t) {
    await t.ok('HEART_BEAT', {}, java.heartbeat(t.name));
    return effects.clientsIn(await t.vary('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: t.name }));
  },
  async 'check filter'(t) {
    const own = { expressionType: 'SQL92', subString: 'a > 1', codeSet: [], tagsSet: [] };
    const subscriptionData = { ...java.subscription(t.name), ...own };
    const body = { clientId: t.name, group: t.name, subscriptionData };
    return succeeded(await t.vary('CHECK_CLIENT_CONFIG', {}, body)) ? 'accepted' : '';
  },

  pull: pull('PULL_MESSAGE', {}),
  'lite pull': pull('LITE_PULL_MESSAGE', { sysFlag: 22, commitOffset: 0, subscription: 'TagA' }),
  'pull without waiting': pull('PULL_MESSAGE', {
    sysFlag: 4,
    commitOffset: 0,
    subscription: 'TagA',
  }),

  async 'query assignment'(t) {
    await fill(t);
    await t.ok('HEART_BEAT', {}, java.heartbeat(t.name));
    const client = { clientId: t.name, consumerGroup: t.name, messageModel: 'CLUSTERING' };
    const body = { ...client, strategyName: 'AVG', topic: t.name };
    const response = await t.vary('QUERY_ASSIGNMENT', {}, body);
    if (!succeeded(response)) return '';
    const { messageQueueAssignments = [] } = parseJsonBody<{
      messageQueueAssignments?: { messageQueue: { queueId: number }; mode: string }[];
    }>(response);
    const queues = messageQueueAssignments.map((one) => `${one.mode} ${one.messageQueue.queueId}`);
    return queues.sort().join();
  },
  async POP(t) {
    await fill(t);
    const response = await t.vary('POP_MESSAGE', java.pop(t.name, HOUR_MS));
    return labeled({ got: messagesIn(response).map(bodyOf).join() });
  },
  async ack(t) {
    await fill(t);
    const { knowsAcknowledged } = t.target;
    const receipts = await effects.popped(t, knowsAcknowledged ? HOUR_MS : INVISIBLE_MS);
    await t.vary('ACK_MESSAGE', receipts[1]!);
    for (const receipt of knowsAcknowledged ? receipts : [])
      await t.call('CHANGE_MESSAGE_INVISIBLETIME', { ...receipt, invisibleTime: 0 });
    const returned = await effects.poppedAgain(t, 'd1');
    return labeled({
      acknowledged: ['a1', 'b1', 'd1'].filter((one) => !returned.includes(one)).join(),
    });
  },
  async 'change invisible time'(t) {
    await fill(t);
    const receipts = await effects.popped(t, HOUR_MS);
    const header = { ...receipts[1], invisibleTime: 100, suspend: false };
    if (!succeeded(await t.vary('CHANGE_MESSAGE_INVISIBLETIME', header))) return '';
    return labeled({ returned: (await effects.poppedAgain(t, 'b1')).join() });
  },

  async 'commit offset'(t) {
    await fill(t);
    await t.vary('UPDATE_CONSUMER_OFFSET', { ...java.groupQueue(t.name), commitOffset: 2 });
    return effects.committed(t);
  },
  'query offset': offsetQuery('QUERY_CONSUMER_OFFSET', java.groupQueue),
  'max offset': offsetQuery('GET_MAX_OFFSET', (name) => ({ ...java.queue(name), committed: true })),
  'min offset': offsetQuery('GET_MIN_OFFSET', java.queue),
  'offset by time': offsetQuery('SEARCH_OFFSET_BY_TIMESTAMP', (name) => ({
    ...java.queue(name),
    timestamp: java.BORN_MS,
    boundaryType: 'LOWER',
  })),

  async lock(t) {
    await createTopic(t);
    const granted = effects.lockedIn(await t.vary('LOCK_BATCH_MQ', {}, java.lock(t.name)));
    const free = await effects.lockable(t);
    const held = effects.QUEUE_IDS.filter((queueId) => !free.includes(queueId));
    return labeled({ granted: granted.join(), held: held.join() });
  },
  async unlock(t) {
    await createTopic(t);
    await t.ok('LOCK_BATCH_MQ', {}, java.lock(t.name, t.name, effects.QUEUE_IDS));
    await t.vary('UNLOCK_BATCH_MQ', {}, java.lock(t.name));
    return labeled({ released: (await effects.lockable(t)).join() });
  },

  'send-back': sendBack(16),
  'send-back at the limit': sendBack(0),

  async 'create topic'(t) {
    await t.vary('UPDATE_AND_CREATE_TOPIC', java.createTopic(t.name, 3));
    return effects.topicConfig(t);
  },
};
