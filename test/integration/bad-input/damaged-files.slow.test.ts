import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { createPrng, errorText, isMqError, MqError } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { filesBelow } from '../../../chaos/src/machines/power-loss.js';
import { createCluster, temporaryDirectory, type Cluster } from '../../harness/index.js';
import { FILE_DAMAGES } from './mutations.js';

/*
 * Whatever happens to a file, consumers get every message unchanged, or the broker reports the
 * damage. `DAMAGE_ROUNDS=20` tests more cases.
 */

const ROUNDS = Number(process.env['DAMAGE_ROUNDS'] ?? 1);
const SEGMENT = '64KiB';
/** They fill two files of the log, and begin a third. */
const BODIES = Array.from({ length: 30 }, (_, i) => `${i} `.padEnd(5_000, '.'));
const root = temporaryDirectory();
const intact = join(root, 'intact');
const dataDir = join(root, 'data');
const random = createPrng(1);

async function fill(cluster: Cluster): Promise<void> {
  await cluster.createTopic('orders');
  const producer = await cluster.producer();
  for (const body of BODIES) await producer.send({ topic: 'orders', tag: 't', keys: ['k'], body });
  await producer.close();
}

/** @returns the numbers of the messages, as far as there are any; -1 for one that was not sent */
async function drain(cluster: Cluster, group = 'readers'): Promise<number[]> {
  const consumer = await cluster.simpleConsumer({
    group,
    subscriptions: { orders: 't' },
    awaitMs: 1_000,
  });
  const numbers: number[] = [];
  try {
    while (numbers.length < BODIES.length) {
      const messages = await consumer.receive(32, 600_000);
      if (messages.length === 0) break;
      numbers.push(...messages.map(({ body }) => BODIES.indexOf(body.toString())));
    }
    return numbers;
  } finally {
    await consumer.close();
  }
}

/** Starts a broker for this work. @throws what its start or the work fails with, or what would end its process */
async function withBroker<T>(
  directory: string,
  work: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  const fatal: unknown[] = [];
  const cluster = await createCluster({
    settings: { dataDir: directory, segmentSizeBytes: SEGMENT },
    inject: { onFatal: (error) => void fatal.push(error) },
  });
  const { broker } = await cluster.node().start();
  try {
    const isLost = async (): Promise<boolean> =>
      (await cluster.node().metric('raftmq_store_log_damaged_entries')) > 0;
    await waitFor(async () => broker.role.writable || fatal.length > 0 || isLost(), 'an outcome');
    if (fatal.length > 0) throw fatal[0];
    // The broker reports damaged log entries, and waits for an operator.
    if (!broker.role.writable) throw new MqError('LOG_CORRUPTED', `${directory} has lost entries`);
    return await work(cluster);
  } catch (error) {
    // A client is not told where the damage is; the operator is.
    if (fatal.length === 0 && errorText(error).includes('could not access its storage')) {
      const report = await cluster.transcript('doctor');
      if (/^[13] .*damaged/s.test(report))
        throw new MqError('LOG_CORRUPTED', `${directory}: ${report}`);
    }
    throw fatal[0] ?? error;
  } finally {
    await cluster.stop();
  }
}

beforeAll(() => withBroker(intact, fill));

const ALL = BODIES.map((_, i) => i);

test.each<[string, RegExp, 'survived' | 'survived or refused']>([
  ['queues', /^queues/, 'survived'],
  ['the index of keys', /^index/, 'survived'],
  ['indexes of the log', /\.idx$/, 'survived'],
  ['the log', /^commitlog.\d+$/, 'survived or refused'],
  ['the state', /^state.(?!LOG|OPTIONS)/, 'survived or refused'],
  ['votes and peers', /^raft/, 'survived or refused'],
  ['the other files', /^(?!queues|index|commitlog|state|raft)/, 'survived or refused'],
])('in a group of one, damage to %s (%p) is %s', async (_, pattern, outcome) => {
  const names = filesBelow(intact)
    .filter((path) => statSync(path).size > 0)
    .map((path) => relative(intact, path))
    .filter((name) => pattern.test(name));
  const wrong: string[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    for (const [how, damage] of Object.entries(FILE_DAMAGES)) {
      rmSync(dataDir, { recursive: true, force: true });
      cpSync(intact, dataDir, { recursive: true });
      const path = join(dataDir, random.pick(names));
      const at = random.integer(0, statSync(path).size - 1);
      const bytes = damage(readFileSync(path), at);
      if (bytes === null) rmSync(path);
      else writeFileSync(path, bytes);
      try {
        // A damaged ConsumeQueue is rebuilt at the next start.
        const numbers = await withBroker(dataDir, drain).catch(() =>
          withBroker(dataDir, (cluster) => drain(cluster, 'others')),
        );
        if (numbers.join() !== ALL.join()) wrong.push(`${path} ${how} at ${at}: ${numbers.join()}`);
      } catch (error) {
        if (outcome === 'survived' || !isMqError(error) || !error.message.includes(dataDir))
          wrong.push(`${path} ${how} at ${at}: ${errorText(error)}`);
      }
    }
  }
  expect(wrong).toEqual([]);
});
