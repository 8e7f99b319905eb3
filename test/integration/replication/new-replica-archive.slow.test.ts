/* A replica that is added to a broker group with an archive and a long log. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { archiveLog } from '../../harness/archive-log.js';
import { onCleanup, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

const TOPIC = 'orders';
const MIB = 1024 * 1024;

async function sendMib(cluster: Cluster, count: number): Promise<void> {
  const client = cluster.remoting(await cluster.leader());
  for (let i = 0; i < 16 * count; i++) await client.send(TOPIC, randomBytes(MIB / 16));
}

async function startWithArchive(replicas: number): Promise<Cluster> {
  const cluster = await startCluster({ replicas, processes: true });
  await cluster.createTopic(TOPIC);
  await sendMib(cluster, 2);
  await archiveLog(cluster);
  return cluster;
}

function archiveOf({ dataDir }: ClusterNode): string[] {
  const directory = join(dataDir, 'archive');
  return existsSync(directory) ? readdirSync(directory).filter((one) => /\.data$/.test(one)) : [];
}

/** A proxy for the Raft port of a replica. It lets the log only trickle through until `widen`. */
async function narrowLinkTo(node: ClusterNode) {
  const port = /:(\d+)@/.exec(node.peer)![1]!;
  let isNarrow = true;
  const server = createServer((from) => {
    const to = connect(Number(port), '127.0.0.1');
    for (const socket of [from, to])
      socket.on('error', () => undefined).on('close', () => (from.destroy(), to.destroy()));
    to.pipe(from);
    from.on('data', (bytes: Buffer) => {
      to.write(bytes);
      if (!isNarrow) return;
      from.pause();
      setTimeout(() => from.resume(), bytes.length / 200);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onCleanup(() => void server.close());
  return {
    peer: node.peer.replace(`:${port}@`, `:${(server.address() as AddressInfo).port}@`),
    widen: () => void (isNarrow = false),
  };
}

test.each([1, 3])('it fetches the archive of %i replicas while it catches up', async (replicas) => {
  const cluster = await startWithArchive(replicas);
  await sendMib(cluster, 24);
  const leader = await cluster.leader();
  const added = await (await cluster.createBroker(3)).start({ join: true });
  const link = await narrowLinkTo(added);
  const adding = cluster.cli(['raft', 'add', 'broker-a', link.peer, '--endpoints', leader.grpc]);
  await waitFor(
    () => archiveOf(leader).every((name) => archiveOf(added).includes(name)),
    'the archive is fetched',
  );
  expect(added.output).not.toContain('group membership changed');
  link.widen();
  const { code, stdout, stderr } = await adding;
  expect([code, stdout]).toEqual([0, expect.stringContaining('added 3')]);
  expect(stderr).toMatch(/catching up, \d+ entries behind; /);
  expect(stderr).toContain('replica 3 lacks no archive file');
  expect(added.output).not.toContain('cannot be fetched');
});

test('raft add says what the replica still lacks', async () => {
  const cluster = await startWithArchive(1);
  const leader = cluster.node();
  const added = await cluster.createBroker(1);
  await added.start({ join: true, archiveFetchBytesPerSecond: '64KiB' });
  const command = ['raft', 'add', 'broker-a', added.peer, '--endpoints', leader.grpc];
  const { code, stdout, stderr } = await cluster.cli([...command, '--json']);
  expect(code).toBe(0);
  expect(stderr).toMatch(/replica 1 still lacks \d+ archive files? \([\d.]+[KM]iB\)/);
  expect(JSON.parse(stdout)).toHaveProperty('lackedArchive.1.files');
  expect(archiveOf(added)).not.toEqual(archiveOf(leader));

  await added.restart({ join: true, archiveFetchBytesPerSecond: '64MiB' });
  await cluster.eventually('the same command reports the end', async () =>
    (await cluster.cli(command)).stderr.includes('replica 1 lacks no archive file'),
  );
});
