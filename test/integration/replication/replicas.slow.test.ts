import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer, SimpleConsumer } from '@raftmq/client';
import { raftmq } from '@raftmq/simulator';
import { Machines, type Machine } from '../machines.js';

const TOPIC = 'orders';
let machines: Machines;
let sent: string[];
beforeEach(() => {
  machines = new Machines('--segment-size-bytes=16MiB');
  sent = [];
});
afterEach(() => machines.close());

async function command(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await raftmq(words);
  if (code !== 0) throw new Error(`raftmq ${words.join(' ')}: ${stderr}\n${machines.output}`);
  return stdout;
}

const raft = (at: Machine, kind: string, ...replicas: string[]): Promise<string> =>
  command('raft', kind, 'broker-a', ...replicas, '--endpoints', at.endpoint);

function change(
  at: Machine,
  kind: 'add' | 'remove' | 'replace',
  replica: string,
  timeoutMs = 60_000,
): Promise<readonly number[]> {
  const admin = new AdminClient({ endpoints: at.endpoint });
  return admin.replicas[kind]({ brokerGroup: 'broker-a', replicas: [replica], timeoutMs }).finally(
    () => admin.close(),
  );
}

/** Waits until these are the group, and sends one more message. @returns the leader */
async function works(...group: Machine[]): Promise<Machine> {
  const leader = await machines.agree(...group);
  if (sent.length === 0) await command('topic', 'create', TOPIC, '--endpoints', leader.endpoint);
  const producer = new Producer({ endpoints: group.at(-1)!.endpoint, topics: [TOPIC] });
  await producer.start();
  sent.push(`order ${sent.length}`);
  await producer.send({ topic: TOPIC, body: sent.at(-1)! }).finally(() => producer.close());
  await machines.agree(...group);
  return leader;
}

async function expectAllSent({ endpoint: endpoints }: Machine): Promise<void> {
  const subscriptions = { [TOPIC]: '*' };
  const consumer = new SimpleConsumer({ endpoints, group: 'g', subscriptions, awaitMs: 500 });
  await consumer.start();
  const bodies: string[] = [];
  await waitFor(async () => {
    for (const { body } of await consumer.receive(32, 600_000)) bodies.push(body.toString());
    return bodies.length >= sent.length;
  }, 'all messages come').finally(() => consumer.close());
  expect(bodies.sort()).toEqual(sent);
}

const three = async (): Promise<[Machine, Machine, Machine]> => [
  await machines.broker(0),
  await machines.broker(1),
  await machines.broker(2),
];
const peers = (group: readonly Machine[]): string =>
  `--peers=${group.map(({ line }) => line).join(';')}`;

test('a group grows from one replica to five, shrinks to another one, and is restored into three', async () => {
  await machines.startNameserver();
  const a = await (await machines.broker(0)).start();
  await works(a);
  const [b, c] = await Promise.all([machines.newcomer(1), machines.newcomer(2)]);
  await expect(change(a, 'remove', '0')).rejects.toThrow('the last one');
  await expect(change(a, 'add', c.line.replace('2@', '1@'))).rejects.toThrow('is replica 2');
  await expect(change(a, 'add', '1@nowhere')).rejects.toThrow('must read');
  // With a wrong raft port it stays a learner, which holds up other changes, until it is added with the right one.
  await expect(change(a, 'add', b.line.replace(/:\d+/, ':1'), 200)).rejects.toThrow('Raft ports');
  await expect(change(a, 'add', c.line)).rejects.toThrow('1 is still being added');
  expect(await raft(a, 'add', b.line, c.line)).toContain('are 0, 1, 2');
  await works(a, b, c);

  // One is away while the others are exchanged: it has to follow a leader that it has never heard of.
  const [d, e] = await Promise.all([machines.newcomer(3), machines.newcomer(4)]);
  await c.end('SIGKILL');
  expect(await raft(b, 'add', d.line, e.line)).toContain('are 0, 1, 2, 3, 4');
  expect(await raft(a, 'remove', '0', '1')).toContain('are 2, 3, 4');
  expect([await a.end(), await b.end()]).toEqual([0, 0]);
  await expect(change(d, 'remove', '4')).rejects.toThrow('not be a majority');
  await works(await c.start('--join=true'), d, e);
  expect(await (await a.start()).end()).toBe(1);
  expect(a.output).toContain('was removed from its group');
  await expect(change(d, 'add', a.line)).rejects.toThrow('cannot be reused');

  await raft(e, 'remove', '2', '3');
  await e.end('SIGKILL');
  await works(await e.start('--join=true'));
  const { directory: backup } = await machines.broker(9);
  await command('backup', '--to', backup, '--endpoints', e.endpoint);
  await e.end('SIGTERM');

  // The log of the backup says that just these ids were removed.
  const recreated = await three();
  await command(
    'restore',
    '--from',
    backup,
    ...recreated.flatMap((one) => ['--data-dir', one.directory]),
  );
  await Promise.all(recreated.map((one) => one.start(peers(recreated))));
  await works(...recreated);
  const f = await machines.newcomer(3);
  await change(recreated[0], 'add', f.line);
  await works(...recreated, f);
  await expectAllSent(f);
});

test('a lost machine gets a successor, and the survivor of a majority becomes a full group', async () => {
  const first = await three();
  await Promise.all(first.map((one) => one.start(peers(first))));
  const lost = await works(...first);
  const [a, b] = first.filter((one) => one !== lost) as [Machine, Machine];
  const successor = await machines.newcomer(lost.id);
  await expect(change(a, 'replace', successor.line)).rejects.toThrow('is still running');
  await lost.end('SIGKILL');
  await raft(a, 'replace', successor.line);
  await works(a, b, successor);
  expect(await (await lost.start(peers(first))).end()).toBe(0);
  expect(lost.output).toContain('was replaced');

  await Promise.all([a, b, successor].map((one) => one.end('SIGKILL')));
  await works(await a.start('--forget-peers=true'));
  const [c, d] = await Promise.all([machines.newcomer(3), machines.newcomer(4)]);
  await expect(change(a, 'add', c.line)).rejects.toThrow('forgetPeers');
  await a.end('SIGTERM');
  await raft(await a.start('--join=true'), 'add', c.line, d.line);
  expect(await (await b.start(peers(first))).end()).toBe(0);
  await works(a, c, d);
  await a.end('SIGKILL');
  expect(await change(c, 'remove', String(a.id))).toEqual([3, 4]);
  await expectAllSent(await works(c, d));
});

test('replicas are added when the log has lost its beginning, and the entries about members with it', async () => {
  machines = new Machines(
    '--segment-size-bytes=64KiB',
    '--retention-bytes=256KiB',
    '--checkpoint-interval-ms=200',
    '--state-flush-interval-ms=200',
  );
  const a = await (await machines.broker(0)).start();
  await works(a);
  const starts = (): number[] =>
    readdirSync(join(a.directory, 'commitlog')).map(Number).filter(Number.isInteger);
  const group = [a];
  for (const id of [1, 2]) {
    const newest = Math.max(...starts());
    const producer = new Producer({ endpoints: a.endpoint, topics: [TOPIC] });
    await producer.start();
    await waitFor(async () => {
      await producer.send({ topic: TOPIC, body: randomBytes(16_384) });
      return Math.min(...starts()) > newest;
    }, 'the files of the log are others').finally(() => producer.close());
    group.push(await machines.newcomer(id));
    await change(a, 'add', group[id]!.line);
  }
  await works(...group);
});
