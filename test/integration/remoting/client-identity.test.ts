/*
 * Offset resets for clients with several connections, and for clients that never respond to a broker.
 * A test's topic and consumer group have one name.
 */

import { beforeAll, describe, expect, test } from '@jest/globals';
import { requestCode, responseCode } from '@raftmq/protocol';
import { encodeFrame, frameFlag, type FrameContent } from '@raftmq/rpc';
import { startCluster, type Cluster } from '../../harness/index.js';
import {
  batchOf,
  heartbeatOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

const connect = async (): Promise<TestRemotingClient> => cluster.remoting(await cluster.follower());
const pull = (client: TestRemotingClient, topic: string, queueOffset: number, sysFlag = 4) =>
  client.call('PULL_MESSAGE', { ...pullFields(topic), queueOffset, sysFlag });
const commit = (client: TestRemotingClient, topic: string, commitOffset: number) =>
  client.call('UPDATE_CONSUMER_OFFSET', { ...pullFields(topic), commitOffset, bname: 'broker-a' });
const offsetOf = async (topic: string): Promise<string | undefined> =>
  (await (await connect()).ok('QUERY_CONSUMER_OFFSET', pullFields(topic))).fields['offset'];
const reset = async (topic: string) =>
  (await connect()).call('INVOKE_BROKER_TO_RESET_OFFSET', { topic, group: topic, timestamp: 0 });

function sendOneWay(client: TestRemotingClient, request: FrameContent, version = 479): void {
  const framing = { opaque: 0, flag: frameFlag.ONE_WAY, compact: false, version };
  client.socket.write(encodeFrame(request, framing));
}

/** Creates a topic with three messages, which its group has consumed. */
async function create(topic: string): Promise<void> {
  await cluster.createTopic(topic, 'MIXED');
  const client = await connect();
  await client.ok('SEND_BATCH_MESSAGE', sendFields(topic), batchOf([...'abc']));
  await commit(client, topic, 3);
}

test('a driver commits what an executor has pulled through another replica, and no more', async () => {
  await create('job');
  const driver = cluster.remoting(await cluster.leader());
  await reset('job');
  expect((await commit(driver, 'job', 2)).remark).toContain('the commit is ignored');
  await (await connect()).ok('PULL_MESSAGE', { ...pullFields('job'), maxMsgNums: 2 });
  expect((await commit(driver, 'job', 3)).remark).toContain('the commit is ignored');
  expect((await commit(driver, 'job', 2)).code).toBe(responseCode.SUCCESS);
  expect(await offsetOf('job')).toBe('2');
});

test('the commits of a VIP connection count once its client has followed the reset', async () => {
  await create('vip');
  const main = await connect();
  const vip = await connect();
  const fields = { consumerGroup: 'vip', topic: 'vip', queueId: '0', commitOffset: '3' };
  const commitAtVip = (): void =>
    sendOneWay(vip, { code: requestCode.UPDATE_CONSUMER_OFFSET, fields });
  const ignored = (): Promise<number> => cluster.metricSum(/^raftmq_stale_commits_total/);
  await main.ok('HEART_BEAT', {}, heartbeatOf('a', 'vip'));
  await pull(main, 'vip', 3, 0);
  await reset('vip');

  // The pull of another client does not count for one that is known to be outdated.
  const other = cluster.remoting(await cluster.leader());
  await other.ok('HEART_BEAT', {}, heartbeatOf('b', 'vip'));
  await pull(other, 'vip', 0);
  expect((await pull(main, 'vip', 3, 0)).code).toBe(responseCode.PULL_OFFSET_MOVED);
  const before = await ignored();
  commitAtVip();
  await cluster.eventually('the commit is ignored', async () => (await ignored()) > before);
  expect(await offsetOf('vip')).toBe('0');

  await pull(main, 'vip', 0, 0);
  commitAtVip();
  await cluster.eventually('the commit applies', async () => (await offsetOf('vip')) === '3');
});

describe('a consumer that responds to no request', () => {
  const ALI_ONS_VERSION = 121;

  async function silentMember(topic: string, version: number): Promise<TestRemotingClient> {
    await create(topic);
    const client = await connect();
    client.respond = () => new Promise(() => undefined) as never;
    const body = Buffer.from(JSON.stringify(heartbeatOf('silent', topic)));
    sendOneWay(client, { code: requestCode.HEART_BEAT, body }, version);
    await pull(client, topic, 3, 0);
    return client;
  }

  test('does not fail a reset that it follows with its pulls', async () => {
    const client = await silentMember('follows', ALI_ONS_VERSION);
    const response = reset('follows');
    await cluster.eventually(
      'the consumer is moved',
      async () => (await pull(client, 'follows', 3, 0)).code === responseCode.PULL_OFFSET_MOVED,
    );
    expect((await pull(client, 'follows', 0, 0)).code).toBe(responseCode.SUCCESS);
    expect((await response).code).toBe(responseCode.SUCCESS);
  });

  test('is named if it does not pull, and moves with its next pull', async () => {
    const client = await silentMember('stuck', ALI_ONS_VERSION);
    expect((await reset('stuck')).remark).toContain('not reached: silent');
    const moved = await pull(client, 'stuck', 3, 0);
    expect(moved).toMatchObject({
      code: responseCode.PULL_OFFSET_MOVED,
      fields: { nextBeginOffset: '0' },
    });
  });
});
