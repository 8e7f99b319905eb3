import { beforeAll, expect, test } from '@jest/globals';
import { messagesIn, responseCode, type StoredMessage } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import {
  heartbeatOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

/* A close gives a lane's retries to its group, on which the canary needs no permission. */

let cluster: Cluster;
let client: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster();
  client = cluster.remoting();
});

const refusals = (): Promise<number> => cluster.node().metric('raftmq_lane_writes_refused_total');

/** A group with the name of its topic, and a lane. Only the message `own` belongs to the lane. */
async function openLane(group: string) {
  const { consumerGroups, lanes } = cluster.admin;
  const lane = `${group}-canary`;
  await cluster.createTopic(group);
  await consumerGroups.create({ name: group, fifo: false, maxAttempts: 17 });
  await client.ok('HEART_BEAT', {}, heartbeatOf('member', group));
  await client.send(group, 'earlier', { env: 'canary', UNIQ_KEY: `${group}1` });
  await client.pull(group);
  await client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(group), commitOffset: 1 });
  await lanes.open({ name: lane, group, where: "env = 'canary'", unordered: true });
  await client.send(group, 'other', { env: 'production', UNIQ_KEY: `${group}2` });
  await client.send(group, 'own', { env: 'canary', UNIQ_KEY: `${group}3` });
  await client.pull(group);
  const [earlier, other, own] = await client.pull(group, { consumerGroup: 'reader' });
  const sendBack = async ({ physicalOffset }: StoredMessage, delayLevel = 0): Promise<number> =>
    (
      await client.call('CONSUMER_SEND_MSG_BACK', {
        group: lane,
        offset: physicalOffset,
        delayLevel,
      })
    ).code;
  /** What a client does if a send-back fails. */
  const sendAgain = async ({ properties, body }: StoredMessage): Promise<number> => {
    const all = { ...Object.fromEntries(properties), RETRY_TOPIC: group };
    return (await client.call('SEND_MESSAGE_V2', sendFields(`%RETRY%${lane}`, all), body)).code;
  };
  const bodiesIn = async (prefix: string): Promise<string[]> => {
    const fields = { ...pullFields(prefix + group), consumerGroup: group };
    const response = await client.call('PULL_MESSAGE', fields);
    return response.code === responseCode.SUCCESS
      ? messagesIn(response).map(({ body }) => String(body))
      : [];
  };
  const commit = (): Promise<unknown> =>
    client.ok('UPDATE_CONSUMER_OFFSET', {
      ...pullFields(group),
      consumerGroup: lane,
      commitOffset: 3,
    });
  const close = (): Promise<unknown> => lanes.close(lane, { signal: AbortSignal.timeout(30_000) });
  return {
    earlier: earlier!,
    other: other!,
    own: own!,
    sendBack,
    sendAgain,
    bodiesIn,
    commit,
    close,
  };
}

test('a canary can make retries only of the messages of its lane', async () => {
  const lane = await openLane('open');
  const before = await refusals();
  for (const message of [lane.earlier, lane.other]) {
    expect(await lane.sendBack(message)).toBe(responseCode.NO_PERMISSION);
    expect(await lane.sendBack(message, -1)).toBe(responseCode.NO_PERMISSION);
    expect(await lane.sendAgain(message)).toBe(responseCode.SUCCESS);
  }
  expect(await lane.sendBack(lane.own)).toBe(responseCode.SUCCESS);
  expect(await lane.sendAgain(lane.own)).toBe(responseCode.SUCCESS);
  expect(await refusals()).toBe(before + 4);
  await lane.commit();
  await lane.close();
  expect(await lane.bodiesIn('%RETRY%')).toEqual(['own', 'own']);
  expect(await lane.bodiesIn('%DLQ%')).toEqual(['earlier', 'other']);
});

test('a closed lane takes no writes, and its group gets the refused message once', async () => {
  const lane = await openLane('closed');
  const before = await refusals();
  await lane.close();
  expect(await lane.sendBack(lane.own)).toBe(responseCode.NO_PERMISSION);
  expect(await lane.sendBack(lane.own, -1)).toBe(responseCode.NO_PERMISSION);
  expect(await lane.sendAgain(lane.own)).toBe(responseCode.NO_PERMISSION);
  expect(await refusals()).toBe(before + 3);
  const producer = await cluster.producer();
  const topic = '%RETRY%closed-canary';
  await client.call('PULL_MESSAGE', { ...pullFields(topic), consumerGroup: 'closed-canary' });
  await expect(producer.send({ topic, body: 'made up' })).rejects.toThrow('is not open');
  expect(await lane.bodiesIn('%RETRY%')).toEqual(['own']);
});
