import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import { createCluster } from '../../harness/index.js';
import { bodiesIn, pull, run, send, TOPIC } from './pairs.js';

const { SUCCESS, SLAVE_NOT_AVAILABLE } = responseCode;

test('a synchronous master confirms sends alone until its first slave attaches', async () => {
  const cluster = await createCluster({ pair: 'SYNC_MASTER' });
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await cluster.nameserver.start();
  await master.restart();
  await cluster.createTopic(TOPIC, 'MIXED');
  expect(await send(master, 'remoting')).toBe(SUCCESS);
  const producer = await cluster.producer({
    endpoints: master.grpc,
    topics: [TOPIC],
    checker: { check: () => 'unknown' },
  });
  const transaction = producer.beginTransaction();
  await producer.send({ topic: TOPIC, body: 'grpc' }, transaction);
  await transaction.commit();
  await producer.close();
  expect(bodiesIn(await pull(master))).toEqual(['remoting', 'grpc']);
  expect(await run(cluster, 'doctor')).toContain('has never had a slave');

  await slave.start();
  await cluster.converged();
  expect(await run(cluster, 'doctor')).not.toContain('slave');
  await slave.stop();
  await master.restart();
  expect(await send(master, 'slave down')).toBe(SLAVE_NOT_AVAILABLE);
  // A removed slave that is down can still be promoted.
  await cluster.run('raft', 'remove', 'broker-a', '1');
  expect(await send(master, 'slave removed')).toBe(SLAVE_NOT_AVAILABLE);
});
