/*
 * Sends the same remoting requests to RaftMQ and to Apache RocketMQ, and returns the metrics of
 * both. test/jobs/rocketmq-metrics.test.ts starts it in Linux namespaces.
 */
import { waitFor } from '@raftmq/base/testing';
import { requestCode } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { workIsolated } from '../../bench/peers/isolated.js';
import { rocketMq } from '../../bench/peers/systems.js';
import { startCluster } from '../../harness/index.js';
import { say } from '../../say.js';

const TIMEOUT_MS = 120_000;
const FLAG = { prepared: 4, commit: 8, rollback: 12 };

type Fields = Record<string, string | number | boolean>;

/** A topic has a consumer group of the same name. */
const TOPICS = { pulled: 'NORMAL', popped: 'NORMAL', delayed: 'DELAY', decided: 'TRANSACTION' };

/** Plays a producer, a push consumer and a POP consumer, and returns the page of metrics. */
async function play(address: string, metricsAddress: string): Promise<string> {
  const client = new RemotingClient();
  const call = async (
    name: keyof typeof requestCode,
    values: Fields,
    content?: object,
  ): Promise<Readonly<Record<string, string>>> => {
    const fields = Object.fromEntries(
      Object.entries(values).map(([key, value]) => [key, String(value)]),
    );
    const body = Buffer.from(content === undefined ? '' : JSON.stringify(content));
    const response = await client.invoke(
      address,
      { code: requestCode[name], fields, body },
      TIMEOUT_MS,
    );
    if (response.code !== 0)
      throw new Error(`${name} at ${address}: ${response.code} ${response.remark}`);
    return response.fields;
  };
  let sent = 0;
  const send = async (topic: string, own: Fields = {}, sysFlag = 0) => {
    const id = String(++sent).padStart(32, '0');
    const properties = Object.entries({ UNIQ_KEY: id, ...own })
      .map((pair) => `${pair.join('\u0001')}\u0002`)
      .join('');
    const stored = await call(
      'SEND_MESSAGE',
      {
        producerGroup: 'shop',
        topic,
        defaultTopic: 'TBW102',
        defaultTopicQueueNums: 1,
        queueId: 0,
        sysFlag,
        bornTimestamp: Date.now(),
        flag: 0,
        properties,
      },
      { sent },
    );
    return {
      id,
      position: Number.parseInt(stored['msgId']!.slice(-16), 16),
      queueOffset: stored['queueOffset']!,
    };
  };

  for (const [topic, type] of Object.entries(TOPICS)) {
    await call('UPDATE_AND_CREATE_TOPIC', {
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: 1,
      writeQueueNums: 1,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      order: false,
      attributes: `+message.type=${type}`,
    });
    await call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: topic });
  }
  const heartbeat = () =>
    call(
      'HEART_BEAT',
      {},
      {
        clientID: 'client',
        producerDataSet: [{ groupName: 'shop' }],
        consumerDataSet: [
          {
            groupName: 'pulled',
            consumeType: 'CONSUME_PASSIVELY',
            messageModel: 'CLUSTERING',
            consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
            subscriptionDataSet: [
              { topic: 'pulled', subString: '*', expressionType: 'TAG', subVersion: 1 },
            ],
          },
        ],
      },
    );
  await heartbeat();

  // Of ten messages, two are committed, three are in flight, and five are ready.
  const first = await send('pulled');
  for (let i = 1; i < 10; i++) await send('pulled');
  const queue = { consumerGroup: 'pulled', topic: 'pulled', queueId: 0 };
  const page = async (): Promise<string> =>
    (await fetch(`http://${metricsAddress}/metrics`)).text();
  // RocketMQ indexes a message after it has responded.
  await waitFor(async () => (await call('GET_MAX_OFFSET', queue))['offset'] === '10');
  await call('PULL_MESSAGE', {
    ...queue,
    queueOffset: 0,
    maxMsgNums: 5,
    sysFlag: 0,
    commitOffset: 0,
    suspendTimeoutMillis: 0,
    subVersion: 1,
    expressionType: 'TAG',
  });
  await call('CONSUMER_SEND_MSG_BACK', {
    offset: first.position,
    group: 'pulled',
    delayLevel: -1,
    originMsgId: first.id,
    originTopic: 'pulled',
    unitMode: false,
    maxReconsumeTimes: 16,
  });
  await call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 2 });

  // A message that is not acknowledged returns as a retry.
  await send('popped');
  const pop = (invisibleTime: number) =>
    call('POP_MESSAGE', {
      consumerGroup: 'popped',
      topic: 'popped',
      queueId: -1,
      maxMsgNums: 1,
      invisibleTime,
      pollTime: 30_000,
      bornTime: Date.now(),
      initMode: 0,
      expType: 'TAG',
      exp: '*',
      order: false,
    });
  await pop(1_000);
  await pop(600_000);

  for (const TIMER_DELAY_SEC of [1, 600, 600]) await send('delayed', { TIMER_DELAY_SEC });
  for (const decision of [FLAG.commit, FLAG.rollback, null]) {
    const half = await send('decided', { TRAN_MSG: true, PGROUP: 'shop' }, FLAG.prepared);
    if (decision === null) continue;
    await call('END_TRANSACTION', {
      topic: 'decided',
      producerGroup: 'shop',
      tranStateTableOffset: half.queueOffset,
      commitLogOffset: half.position,
      commitOrRollback: decision,
      fromTransactionCheck: false,
      msgId: half.id,
      transactionId: half.id,
    });
  }
  await waitFor(
    async () => /^rocketmq_timer_dequeue_total\{.*"delayed"/m.test(await page()),
    'the first delayed message',
    TIMEOUT_MS,
  );
  await heartbeat();
  return page().finally(() => client.close());
}

async function playBoth(): Promise<string[]> {
  say('starting both brokers');
  process.env['JDK_JAVA_OPTIONS'] = '-XX:TieredStopAtLevel=1';
  await rocketMq([{ brokerName: 'broker-a', metricsExporterType: 'PROM' }], 'Remoting');
  const cluster = await startCluster({ dev: true, replicas: 1 });
  const { remoting, metrics } = await cluster.leader();
  const pages = [await play(remoting, metrics), await play('127.0.0.1:10911', '127.0.0.1:5557')];
  await cluster.stop();
  return pages;
}

workIsolated(playBoth);
