/*
 * A replica forwards a long poll to the leader, and then stops without closing its connection. The
 * leader must not give the next message to that poll, where it would stay invisible.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { messagesIn } from '@raftmq/protocol';
import { GrpcCaller } from '../../harness/grpc-caller.js';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

const INVISIBLE_SECONDS = 3_600;
const POLL_SECONDS = 20;
/** Longer than the time for which the leader assumes that a replica is alive. */
const IDLE_MS = 300;
const RELEASES = 'raftmq_api_receive_forwarder_silent_total';

let cluster: Cluster;
let leader: ClusterNode;
let follower: ClusterNode;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, processes: true });
  [leader, follower] = [await cluster.leader(), await cluster.follower()];
});

/** Polls once, in the group that has the name of the topic. @returns the attempt of each message */
async function receive(node: ClusterNode, name: string): Promise<number[]> {
  const caller = new GrpcCaller(node.grpc, null, `client-at-${node.grpc}`);
  const call = caller.open('ReceiveMessage', {
    group: { name },
    messageQueue: { topic: { name }, broker: { name: 'broker-a' } },
    filterExpression: { type: 1, expression: '*' },
    batchSize: 1,
    invisibleDuration: { seconds: INVISIBLE_SECONDS },
    longPollingTimeout: { seconds: POLL_SECONDS },
  });
  await call.closed;
  caller.close();
  type Message = { systemProperties: { deliveryAttempt: number } };
  return call.responses.flatMap(({ message }) =>
    message ? [(message as Message).systemProperties.deliveryAttempt] : [],
  );
}

/** The same over remoting, which shows this client no attempts. */
async function pop(node: ClusterNode, name: string): Promise<number[]> {
  const times = { pollTime: POLL_SECONDS * 1_000, invisibleTime: INVISIBLE_SECONDS * 1_000 };
  const fields = { ...pullFields(name), queueId: -1, ...times };
  return messagesIn(await cluster.remoting(node).call('POP_MESSAGE', fields)).map(() => 1);
}

describe.each([
  ['receive', receive],
  ['pop', pop],
])('a %s that a follower has forwarded', (method, poll) => {
  async function startPoll(name: string, fifo = false): Promise<{ attempts: Promise<number[]> }> {
    await cluster.createTopic(name);
    await cluster.admin.consumerGroups.create({ name, fifo, maxAttempts: 1 });
    const attempts = poll(follower, name);
    await waitFor(async () => (await leader.metric('raftmq_poll_waiting')) === 1, 'the poll waits');
    return { attempts };
  }

  test.each([false, true])(
    'keeps no message while the follower is frozen, and uses no attempt (FIFO: %s)',
    async (fifo) => {
      const name = `frozen-${method}-${fifo}`;
      const stale = await startPoll(name, fifo);
      const releases = await leader.metric(RELEASES);
      follower.signal('SIGSTOP');
      try {
        await pause(IDLE_MS);
        await cluster.remoting(leader).send(name, 'a');
        expect(await receive(leader, name)).toEqual([1]);
        expect(await leader.metric(RELEASES)).toBe(releases + 1);
        const delivered = `^raftmq_consumer_delivered_messages_total.*"${name}".* 1$`;
        expect((await leader.get('/metrics')).body).toMatch(new RegExp(delivered, 'm'));
      } finally {
        follower.signal('SIGCONT');
      }
      expect(await stale.attempts).toEqual([]);
    },
  );

  test('gets its message if the follower is only idle', async () => {
    const name = `idle-${method}`;
    const { attempts } = await startPoll(name);
    await pause(IDLE_MS);
    await cluster.remoting(leader).send(name, 'a');
    expect(await attempts).toEqual([1]);
  });
});
