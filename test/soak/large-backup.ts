/*
 * Fills a broker group, takes a backup, removes the group, and restores the backup into a new group
 * of three replicas.
 *
 *   npm run soak -- large-backup [--gb 10] [--size 16384]
 *
 * Needs Linux, and four times that much free space in TMPDIR. The reference speed is that of `dd`
 * reading the backup once and writing as much as the restore does, both without the page cache.
 * Exits with code 0 only if the replicas are equal, and each consumer group receives exactly the
 * messages that it had not acknowledged.
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Producer } from '@raftmq/client';
import { createCluster, startCluster } from '../harness/index.js';
import { consumeAll } from './consume-all.js';
import { compareReplicas, output, RAFTMQ, secondsSince, verdict } from './programs.js';
import { say } from '../say.js';

const TOPIC = 'large';
/** Consumer groups, and the share of the messages that each has consumed at the time of the backup. */
const GROUPS = { behind: 0.1, ahead: 0.9 };
const SETTINGS = { diskWarnPercent: '97', diskRefusePercent: '98' };

const { values } = parseArgs({
  options: { gb: { type: 'string', default: '10' }, size: { type: 'string', default: '16384' } },
});
const allMb = Number(values.gb) * 1e3;
const filling = randomBytes(Number(values.size));
const count = Math.ceil((allMb * 1e6) / filling.length);
/** How often each consumer group received each message intact. */
const times = new Map(Object.keys(GROUPS).map((group) => [group, new Uint8Array(count)]));
const folder = mkdtempSync(join(tmpdir(), 'raftmq-backup-'));
const backup = join(folder, 'backup');
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));

/** @returns seconds */
async function timed(what: string, mb: number, work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  const seconds = secondsSince(startMs);
  say(`${what}: ${mb} MB in ${seconds.toFixed(1)} s, ${(mb / seconds).toFixed(0)} MB/s`);
  return seconds;
}

async function fill(endpoints: string): Promise<void> {
  const producer = new Producer({ endpoints, topics: [TOPIC], attemptsMax: 20 });
  await producer.start();
  let next = 0;
  const send = async (): Promise<void> => {
    while (next < count) {
      const body = Buffer.from(filling);
      body.writeUInt32BE(next++);
      if (next % Math.ceil(count / 5) === 0) say(`${next} of ${count} messages`);
      await producer.send({ topic: TOPIC, body });
    }
  };
  await Promise.all(Array.from({ length: 256 }, send)).finally(() => producer.close());
}

/** Returns the number of messages received. */
async function consume(endpoints: string, group: string, countMax?: number): Promise<number> {
  let came = 0;
  const take = ({ body }: { body: Buffer }): void => {
    came++;
    if (body.subarray(4).equals(filling.subarray(4))) times.get(group)![body.readUInt32BE(0)]!++;
  };
  await consumeAll(endpoints, group, TOPIC, take, countMax);
  return came;
}

async function restore(directory: string): Promise<void> {
  const eachFile = (...dd: string[]): Promise<string> =>
    output('find', backup, '-type', 'f', '-exec', 'dd', 'if={}', ...dd, ';');
  const forget = (): Promise<string> =>
    output('sync', '-f', folder).then(() => eachFile('iflag=nocache', 'count=0'));
  await forget();
  const readSeconds = await timed('dd reads', allMb, () => eachFile('of=/dev/null', 'bs=8M'));
  const probe = join(folder, 'probe');
  const write = [
    'if=/dev/zero',
    `of=${probe}`,
    'bs=8M',
    'iflag=count_bytes',
    `count=${3 * allMb}MB`,
    'conv=fsync',
  ];
  const writeSeconds = await timed('dd writes', 3 * allMb, () => output('dd', ...write));
  rmSync(probe);
  await forget();
  const places = [0, 1, 2].flatMap((id) => [
    '--data-dir',
    join(directory, 'data', `broker-a-${id}`),
  ]);
  const seconds = await timed('restore checks and writes', 3 * allMb, () =>
    output(process.execPath, RAFTMQ, 'restore', '--from', backup, ...places),
  );
  const share = (readSeconds + writeSeconds) / seconds;
  say(`restored at ${(100 * share).toFixed(0)} % of the disk's speed`);
}

async function main(): Promise<void> {
  const old = await startCluster({ dev: true, settings: SETTINGS });
  try {
    await old.run('topic', 'create', TOPIC);
    await timed('sent', allMb, () => fill(old.endpoints));
    for (const [group, share] of Object.entries(GROUPS))
      say(`${group} consumed ${await consume(old.endpoints, group, share * count)}`);
    await timed('backup', allMb, () =>
      output(process.execPath, RAFTMQ, 'backup', '--to', backup, '--endpoints', old.endpoints),
    );
  } finally {
    await old.stop();
  }
  const recreated = await createCluster({
    dev: true,
    settings: SETTINGS,
    startTimeoutMs: 1_800_000,
  });
  try {
    await restore(recreated.directory);
    const restoredAtMs = performance.now();
    await recreated.start();
    say(`the new group is ready ${secondsSince(restoredAtMs).toFixed(1)} s later`);
    await compareReplicas(recreated.endpoints);
    for (const [group, got] of times) {
      const came = await consume(recreated.endpoints, group);
      const missing = got.filter((n) => n === 0).length;
      const twice = got.filter((n) => n > 1).length;
      verdict(
        missing + twice === 0,
        `${group} goes on with ${came} of ${count} messages: ${missing} missing, ${twice} twice`,
      );
    }
  } finally {
    await recreated.stop();
  }
}

void main();
