/*
 * Upgrades a broker group from the last build of format version 1 under load, goes back, upgrades
 * again and finalizes. `RAFTMQ_TEST_OLD_BUILD` names a built checkout of that commit; without it,
 * the test builds the commit from the Git history.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer, SimpleConsumer, type MessageView } from '@raftmq/client';
import { Machines, RAFTMQ, type Machine } from '../integration/machines.js';
import { say } from '../say.js';
import { buildCommit, launcherOf } from './old-build.js';

const OLD_COMMIT = 'bc61999';
const TOPICS = { plain: 'NORMAL', later: 'DELAY', open: 'TRANSACTION', held: 'NORMAL' } as const;
const DELAY_MS = 10_000;
const PAUSE_MS = 40;

const machines = new Machines(
  '--transaction-check-first-ms=2s',
  '--transaction-check-interval-ms=2s',
  '--transaction-check-max=1000',
  '--disk-refuse-percent=99',
);
const closers: (() => unknown)[] = [];
let isLoaded = true;
let isConsuming = true;
afterAll(async () => {
  isLoaded = isConsuming = false;
  await Promise.allSettled(closers.map(async (close) => await close()));
  await machines.close();
});

/** The name and the SHA-256 digest of every file. */
function filesOf(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(directory, name)).isFile())
    .map(
      (name) =>
        `${name} ${createHash('sha256')
          .update(readFileSync(join(directory, name)))
          .digest('hex')}`,
    )
    .sort();
}

test('upgrade, go back, upgrade again and finalize: everything pending is delivered', async () => {
  const old = launcherOf(process.env['RAFTMQ_TEST_OLD_BUILD'] ?? buildCommit(OLD_COMMIT));
  const group = [await machines.broker(0), await machines.broker(1), await machines.broker(2)];
  const flags = [`--peers=${group.map(({ line }) => line).join(';')}`, '--segment-size-bytes=1MiB'];
  const restart = async (machine: Machine, launcher: string): Promise<void> => {
    await machine.end('SIGTERM');
    machine.launcher = launcher;
    await machine.start(...flags);
  };
  const isReady = (machine: Machine): Promise<unknown> =>
    waitFor(() => machine.output.includes('"ready":true'), `${machine.line} is ready`).catch(
      (cause: unknown) => {
        throw new Error(machines.output, { cause });
      },
    );
  await Promise.all(group.map((machine) => restart(machine, old)));
  await Promise.all(group.map(isReady));

  const endpoints = group.map(({ endpoint }) => endpoint).join(';');
  const admin = new AdminClient({ endpoints });
  for (const [name, type] of Object.entries(TOPICS))
    await waitFor(
      () =>
        admin.topics.createOrUpdate({ name, type, queues: 2, permission: 6 }).then(
          () => true,
          () => false,
        ),
      `topic ${name} exists`,
    );
  await admin.consumerGroups.createOrUpdate({
    name: 'g',
    fifo: false,
    maxAttempts: 100,
    consumeFrom: { kind: 'first' },
  });
  const producer = new Producer({
    endpoints,
    topics: ['open'],
    checker: { check: () => (isLoaded ? 'unknown' : 'commit') },
  });
  const consumers = Object.keys(TOPICS).map(
    (topic) =>
      new SimpleConsumer({
        endpoints,
        group: 'g',
        subscriptions: { [topic]: '*' },
        awaitMs: 1_000,
      }),
  );
  for (const client of [producer, ...consumers]) {
    closers.push(() => client.close());
    await client.start();
  }
  closers.push(() => admin.close());

  // The old build grants these leases, and the finalized cluster gets their acknowledgments.
  const holder = consumers.pop()!;
  const held: MessageView[] = [];
  for (let n = 0; n < 20; n++) await producer.send({ topic: 'held', body: `${n}` });
  while (held.length < 20) held.push(...(await holder.receive(20, 3_600_000)));

  const sent = new Set<string>();
  const received = new Set<string>();
  const senders = ['plain', 'later', 'open'].map(async (topic) => {
    for (let n = 0; isLoaded; n++) {
      const message = {
        topic,
        body: `${topic} ${n}`,
        ...(topic === 'later' && { delayMs: DELAY_MS }),
      };
      const transaction = topic === 'open' ? producer.beginTransaction() : undefined;
      await producer.send(message, transaction).then(
        () => sent.add(message.body),
        () => undefined,
      );
      await setTimeout(PAUSE_MS);
    }
  });
  const receivers = consumers.map(async (consumer) => {
    while (isConsuming) {
      const messages = await consumer.receive(32, 10_000).catch(() => setTimeout(PAUSE_MS, []));
      for (const message of messages) {
        // Every tenth message stays leased until its first delivery expires.
        if (message.deliveryAttempt === 1 && message.body.toString().endsWith('0')) continue;
        received.add(message.body.toString());
        await consumer.ack(message).catch(() => undefined);
      }
    }
  });
  const sendsGoOn = (): Promise<unknown> => {
    const goal = sent.size + 60;
    return waitFor(() => sent.size >= goal, 'more sends are acknowledged');
  };
  const roll = async (launcher: string, replicas = group): Promise<void> => {
    for (const machine of replicas) {
      await sendsGoOn();
      await restart(machine, launcher);
      await isReady(machine);
    }
  };

  await roll(RAFTMQ, group.slice(0, 2));
  await expect(admin.cluster.finalizeUpgrade()).rejects.toThrow('replica 2 of broker-a reads');
  await roll(RAFTMQ, group.slice(2));
  await roll(old);
  await roll(RAFTMQ);
  expect(await admin.cluster.upgradeStatus()).toMatchObject({ state: 'pending', formatVersion: 1 });
  expect(await admin.cluster.finalizeUpgrade()).toEqual({ from: 1, to: 2 });

  for (const machine of group) {
    await machine.end(machine.id === 1 ? 'SIGKILL' : 'SIGTERM');
    const before = filesOf(machine.directory);
    await restart(machine, old);
    expect(await machine.end()).toBe(1);
    expect(machine.output).toMatch(/^raftmq broker: \S+ has format version 2, .*newer version\n$/);
    expect(filesOf(machine.directory)).toEqual(before);
    await restart(machine, RAFTMQ);
    await isReady(machine);
  }

  await sendsGoOn();
  isLoaded = false;
  await Promise.all(senders);
  await waitFor(() => [...sent].every((body) => received.has(body)), 'everything is delivered');
  isConsuming = false;
  await Promise.all(receivers);
  for (const message of held) await holder.ack(message);
  await machines.agree(...group);
  const counts = ['plain', 'later', 'open'].map(
    (topic) => `${[...sent].filter((body) => body.startsWith(topic)).length} ${topic}`,
  );
  say(`delivered: ${counts.join(', ')}; ${held.length} leases of the old build acknowledged`);
});
