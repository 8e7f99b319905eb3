/*
 * Upgrades from the last build of format version 1, and the ways back to it.
 * `RAFTMQ_TEST_OLD_BUILD` names a built checkout of that commit; without it, the test builds the
 * commit from the Git history.
 */
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { main } from '@raftmq/cli';
import { AdminClient, Producer, SimpleConsumer, type MessageView } from '@raftmq/client';
import { CHECKOUT } from '../checkout.js';
import { ADMIN, GrpcCaller } from '../harness/grpc-caller.js';
import { Machines, RAFTMQ, type Machine } from '../integration/machines.js';
import { say } from '../say.js';
import { runTool } from '../tools.js';
import { buildCommit, launcherOf } from './old-build.js';

const OLD_COMMIT = 'bc61999';
const TOPICS = { plain: 'NORMAL', later: 'DELAY', open: 'TRANSACTION', held: 'NORMAL' } as const;
const DELAY_MS = 10_000;
const PAUSE_MS = 40;

const closers: (() => unknown)[] = [];
let old: string;
let machines: Machines;
let isLoaded = true;
let isConsuming = true;

beforeAll(() => {
  old = launcherOf(process.env['RAFTMQ_TEST_OLD_BUILD'] ?? buildCommit(OLD_COMMIT));
});
beforeEach(() => {
  isLoaded = isConsuming = true;
  machines = new Machines(
    '--transaction-check-first-ms=2s',
    '--transaction-check-interval-ms=2s',
    '--transaction-check-max=1000',
    '--disk-refuse-percent=99',
    '--segment-size-bytes=1MiB',
  );
});
afterEach(async () => {
  isLoaded = isConsuming = false;
  await Promise.allSettled(closers.splice(0).map(async (close) => await close()));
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

/** The start flags of each machine. */
const flagsOf = new WeakMap<Machine, readonly string[]>();

async function createGroup(name: string, count: number): Promise<Machine[]> {
  const group: Machine[] = [];
  while (group.length < count) group.push(await machines.broker(group.length));
  const flags = [`--broker-group=${name}`, `--peers=${group.map(({ line }) => line).join(';')}`];
  for (const machine of group) flagsOf.set(machine, flags);
  return group;
}

async function restart(machine: Machine, launcher: string): Promise<void> {
  await machine.end('SIGTERM');
  machine.launcher = launcher;
  await machine.start(...flagsOf.get(machine)!);
}

function isReady(machine: Machine): Promise<unknown> {
  return waitFor(() => machine.output.includes('"ready":true'), `${machine.line} is ready`).catch(
    (cause: unknown) => {
      throw new Error(machines.output, { cause });
    },
  );
}

async function restartAll(replicas: readonly Machine[], launcher: string): Promise<void> {
  await Promise.all(replicas.map((machine) => restart(machine, launcher)));
  await Promise.all(replicas.map(isReady));
}

/** Runs a command of this build. @returns its exit code, followed by its output */
async function raftmq(...words: string[]): Promise<string> {
  const lines: string[] = [];
  const print = (text: string): void => void lines.push(text);
  const { signal } = new AbortController();
  const code = await main(words, { variables: {}, output: { data: print, note: print }, signal });
  return `${code}: ${lines.join('\n')}`;
}

test('upgrade, go back, upgrade again and finalize: everything pending is delivered', async () => {
  const group = await createGroup('broker-a', 3);
  await restartAll(group, old);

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
  expect(await admin.cluster.finalizeUpgrade()).toEqual({ from: 1, to: 3 });

  for (const machine of group) {
    await machine.end(machine.id === 1 ? 'SIGKILL' : 'SIGTERM');
    const before = filesOf(machine.directory);
    await restart(machine, old);
    expect(await machine.end()).toBe(1);
    expect(machine.output).toMatch(/^raftmq broker: \S+ has format version 3, .*newer version\n$/);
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

test('several broker groups are finalized together, also after an interruption', async () => {
  const namesrv = (await machines.startNameserver()).endpoint;
  const admin = new AdminClient({ namesrv });
  closers.push(() => admin.close());
  const upgrade = (action: string): Promise<string> =>
    raftmq('cluster', 'upgrade', action, '--namesrv', namesrv);
  const expectVersions = (expected: string): Promise<unknown> =>
    waitFor(async () => {
      const { replicas } = await admin.cluster.upgradeStatus().catch(() => ({ replicas: [] }));
      return replicas.map((one) => one.formatVersion ?? '-').join('') === expected;
    }, `the replicas have the format versions ${expected}`);
  const [a, b] = [await createGroup('broker-a', 3), await createGroup('broker-b', 1)];
  await restartAll([...a, ...b], old);

  await restartAll(a, RAFTMQ);
  await expectVersions('1111');
  expect(await upgrade('finalize')).toMatch(/^1: .*replica 0 of broker-b reads .* up to 1/);
  await admin.topics.create({ name: 'mixed', type: 'NORMAL', queues: 1, permission: 6 });
  expect(await admin.topics.describe('mixed')).toHaveLength(2);
  await b[0]!.end('SIGTERM');
  expect(await upgrade('finalize')).toMatch(/^1: .*replica 0 of broker-b does not respond/);
  await restartAll(b, RAFTMQ);
  await restartAll(await createGroup('broker-c', 1), RAFTMQ);
  await expectVersions('11111');

  // This is the state after a command that was interrupted after the first broker group.
  const leader = await waitFor(async () => {
    const [status] = await admin.cluster.raftStatus();
    return a.find(({ id }) => id === status!.leader);
  }, 'broker-a has a leader');
  const caller = new GrpcCaller(leader.endpoint, null);
  closers.push(() => caller.close());
  await caller.outcome('FinalizeUpgrade', { formatVersion: 3 }, ADMIN);
  await expectVersions('33311');
  const follower = a.find((machine) => machine !== leader)!;
  await follower.end('SIGKILL');
  const status = await upgrade('status');
  expect(await upgrade('finalize')).toMatch(/^0: the upgrade is finalized/);
  expect(status).toContain('broker-a cannot go back');
  expect(await upgrade('finalize')).toMatch(/^0: nothing to finalize/);

  await restartAll([follower, ...(await createGroup('broker-d', 1))], RAFTMQ);
  await expectVersions('333333');
  await restart(b[0]!, old);
  expect(await b[0]!.end()).toBe(1);
});

test('the old build starts from a backup that this build took before finalizing', async () => {
  const backup = mkdtempSync(join(tmpdir(), 'raftmq-backup-'));
  closers.push(() => rmSync(backup, { recursive: true }));
  const [original] = await createGroup('broker-a', 1);
  const run = async (line: string, { endpoint }: Machine): Promise<string> => {
    const output = await raftmq(...line.split(' '), '--endpoints', endpoint);
    expect(output).toMatch(/^0: /);
    return output;
  };
  await restartAll([original!], old);
  await run('topic create orders --queues 1', original!);
  await run('message send --topic orders --body before-upgrade', original!);
  await restartAll([original!], RAFTMQ);
  await run('message send --topic orders --body after-upgrade', original!);
  await run(`backup --to ${backup}`, original!);
  const [generation] = /\d{8}T[\d.]+Z/.exec(await raftmq('backup', 'list', '--from', backup))!;
  await run('cluster upgrade finalize', original!);
  await run(`backup --to ${backup}`, original!);
  await original!.end('SIGTERM');

  const restore = async (replicas: readonly Machine[], ...flags: string[]): Promise<void> => {
    const words = ['restore', '--from', backup, '--broker-group', 'broker-a', ...flags];
    for (const { directory } of replicas)
      expect(await raftmq(...words, '--data-dir', directory)).toMatch(/^0: /);
  };
  const group = await createGroup('broker-a', 3);
  await restore(group, '--generation', generation);
  await restartAll(group, old);
  const listed = await run('message list --topic orders', group[0]!);
  expect(listed).toMatch(/before-upgrade[^]*after-upgrade/);

  // The old build must not serve a backup from after the finalization, nor make it unusable.
  const [tooNew] = await createGroup('broker-a', 1);
  await restore([tooNew!]);
  await restart(tooNew!, old);
  expect(await tooNew!.end()).toBe(1);
  expect(tooNew!.output).toContain('written by a newer version');
  await restartAll([tooNew!], RAFTMQ);
});

test('the chaos checks pass while every restart switches a broker between the two builds', () => {
  const out = join(CHECKOUT, '.build', 'nightly', 'chaos-versions');
  rmSync(out, { recursive: true, force: true });
  const report = runTool(process.execPath, [
    ...[RAFTMQ, 'chaos', '--old-build', join(old, '../../../..'), '--out', out],
    ...['--mix', 'kill-leader,kill-follower,kill-all,rolling-restart', '--rounds', '2'],
    ...['--durability', 'SYNC_FLUSH', '--hold', '1s', '--rate', '50', '--clients', 'raftmq'],
  ]);
  say(report.slice(report.lastIndexOf('Sends: ')));
});
