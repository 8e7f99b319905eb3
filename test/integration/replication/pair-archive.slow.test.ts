/* A pair in which only one replica has some archived messages. */

import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { archiveLog } from '../../harness/archive-log.js';
import { startCluster, type Cluster } from '../../harness/index.js';
import { bodiesIn, pull, run, send, TOPIC } from './pairs.js';

const PROMOTE = 'raft promote broker-a --yes';
const large = (): string => randomBytes(900_000).toString('base64');

async function startPair(): Promise<Cluster> {
  const settings = { absentReplicaMs: 1_000, archiveFetchBytesPerSecond: '64KiB' };
  const cluster = await startCluster({ pair: 'SYNC_MASTER', nameserver: true, settings });
  await cluster.createTopic(TOPIC);
  expect(await send(cluster.node(0), 'confirmed')).toBe(0);
  expect(await send(cluster.node(0), large())).toBe(0);
  return cluster;
}

const prints = (cluster: Cluster, command: string, pattern: RegExp): Promise<boolean> =>
  cluster.eventually(`${command} prints ${pattern}`, async () => {
    expect(await run(cluster, command)).toMatch(pattern);
    return true;
  });

test('a slave that waits for a snapshot is promoted with the messages that it confirmed', async () => {
  const cluster = await startPair();
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await slave.stop();
  await archiveLog(cluster, [master]);
  for (let i = 0; i < 8; i++) await send(master, large());
  await archiveLog(cluster, [master]);
  await slave.start();
  await prints(cluster, 'doctor', /keeps its log until it has fetched/);
  await master.stop();
  await prints(cluster, PROMOTE, /^0 /);
  expect(bodiesIn(await pull(slave))[0]).toBe('confirmed');
});

test('a master that has lost its files writes them again from the log of its returning slave', async () => {
  const cluster = await startPair();
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await cluster.converged();
  await slave.stop();
  await archiveLog(cluster, [master]);
  await master.stop();
  const archive = join(master.dataDir, 'archive');
  for (const name of readdirSync(archive)) if (name.endsWith('.data')) rmSync(join(archive, name));
  await Promise.all([master.start(), slave.start()]);
  await cluster.eventually(
    'the message is back',
    async () => bodiesIn(await pull(master))[0] === 'confirmed',
  );
  await slave.ready();
});

test('the old master gives back the files that its promoted slave lacked', async () => {
  const cluster = await startPair();
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await archiveLog(cluster);
  await slave.stop();
  await master.stop();
  rmSync(join(slave.dataDir, 'archive'), { recursive: true });
  await slave.start();
  await prints(cluster, PROMOTE, /^1 .*cannot read \d+ of the archive files.*--allow-message-loss/);
  await prints(cluster, `${PROMOTE} --allow-message-loss`, /^0 /);
  await slave.ready();
  await (await master.start()).ready();
  await cluster.eventually(
    'the message is back',
    async () => bodiesIn(await pull(slave))[0] === 'confirmed',
  );
  expect(readdirSync(join(master.dataDir, 'superseded', 'commitlog'))).not.toEqual([]);
});
