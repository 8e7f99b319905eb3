/*
 * A name in another case, or twice, has one meaning for the permission check, the handler and the
 * audit log. Each test runs at the leader, and at a follower that forwards the requests.
 */

import { beforeAll, describe, expect, test } from '@jest/globals';
import { roleEntries } from '@raftmq/client';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import { transactionFlag } from '../../harness/messaging.js';
import { pullFields, sendFields, type TestRemotingClient } from '../../harness/remoting-client.js';

const BODY = Buffer.from('body');
const DENIED = { code: 16, remark: expect.stringMatching(/no permission to access \w+:foreign/) };

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ secure: true, replicas: 3 });
  await cluster.createTopic('foreign', 'MIXED');
});

describe.each(['leader', 'follower'] as const)('at the %s', (own) => {
  let tenant: TestRemotingClient;
  let admin: TestRemotingClient;

  beforeAll(async () => {
    await cluster.createTopic(own, 'MIXED');
    const acl = [
      ...roleEntries('consumer', { topics: [own], groups: [own] }),
      { resource: `Topic:${own}`, actions: ['Pub', 'Sub', 'Get'] as const },
      { resource: `Group:${own}-*`, actions: ['Update'] as const },
    ];
    await cluster.addUser({ name: own, acl });
    tenant = cluster.remoting(await cluster[own](), credentialsOf(own));
    admin = cluster.remoting(await cluster[own](), credentialsOf('admin'));
  });

  const foreignEnd = async (): Promise<unknown> =>
    (await admin.ok('GET_MAX_OFFSET', { topic: 'foreign', queueId: 0 })).fields['offset'];

  test('a heartbeat with capitalized names joins the group that was checked', async () => {
    const beat = (names: object, topics: object = { Topic: own }) =>
      tenant.call(
        'HEART_BEAT',
        {},
        {
          ClientID: own,
          ConsumerDataSet: [
            { ...names, MessageModel: 'CLUSTERING', SubscriptionDataSet: [topics] },
          ],
        },
      );
    expect(await beat({ GroupName: 'foreign' })).toMatchObject(DENIED);
    expect(await beat({ groupName: own, GroupName: 'foreign' })).toMatchObject(DENIED);
    expect(await beat({ groupName: own, group_name: 'foreign' })).toMatchObject(DENIED);
    expect(await beat({ GroupName: own }, { topic: own, Topic: 'foreign' })).toMatchObject(DENIED);
    expect(await beat({ groupName: 'foreign', GroupName: own })).toMatchObject({ code: 0 });
    const members = (consumerGroup: string) =>
      admin.json('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup });
    expect(await members(own)).toEqual({ consumerIdList: [own] });
    await expect(members('foreign')).rejects.toThrow('no member');
  });

  test('a lock is for the queue that was checked', async () => {
    const queue = { brokerName: 'broker-a', queueId: 0 };
    const claim = (topics: object) => ({
      ConsumerGroup: own,
      ClientId: own,
      MqSet: [{ ...queue, ...topics }],
    });
    const refused = claim({ topic: own, TOPIC: 'foreign' });
    expect(await tenant.call('LOCK_BATCH_MQ', {}, refused)).toMatchObject(DENIED);
    expect(await tenant.json('LOCK_BATCH_MQ', {}, claim({ topic: 'foreign', TOPIC: own }))).toEqual(
      { lockOKMQSet: [{ ...queue, topic: own }] },
    );
  });

  test('a change is for the group that was checked', async () => {
    const put = (groupName: string, GroupName: string) =>
      tenant.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName, GroupName });
    expect(await put(`${own}-new`, 'foreign')).toMatchObject(DENIED);
    expect(await put('foreign', `${own}-new`)).toMatchObject({ code: 0 });
    const groups = JSON.stringify(await cluster.admin.consumerGroups.list());
    expect(groups).toContain(`${own}-new`);
    expect(groups).not.toContain('foreign');
  });

  test('a header field or a property in another case selects nothing', async () => {
    const others = { B: 'foreign', topic: 'foreign', Topic: 'foreign', accessKey: 'admin' };
    await tenant.send(own, BODY, { REAL_TOPIC: 'foreign', real_topic: 'foreign' }, others);
    expect(await tenant.pull(own, { Topic: 'foreign', ConsumerGroup: 'foreign' })).toMatchObject([
      { topic: own },
    ]);
    expect(await foreignEnd()).toBe('0');
    const send = { ...sendFields('foreign'), B: own, topic: own, accessKey: 'admin' };
    expect(await tenant.call('SEND_MESSAGE_V2', send, BODY)).toMatchObject(DENIED);
    const pull = { ...pullFields(own), topic: 'foreign', Topic: own };
    expect(await tenant.call('PULL_MESSAGE', pull)).toMatchObject(DENIED);
  });

  test("the offset message ID does not let a user end another's transaction", async () => {
    const { fields } = await admin.send('foreign', BODY, { TRAN_MSG: 'true', PGROUP: 'senders' });
    const decision = {
      producerGroup: 'senders',
      topic: own,
      msgId: fields['msgId']!,
      tranStateTableOffset: fields['queueOffset']!,
    };
    const commit = { ...decision, commitOrRollback: transactionFlag.COMMIT };
    expect(await tenant.call('END_TRANSACTION', commit)).toMatchObject(DENIED);
    await admin.ok('END_TRANSACTION', { ...decision, commitOrRollback: transactionFlag.ROLLBACK });
    expect(await foreignEnd()).toBe('0');
  });
});
