import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';

const BODY = 'dummy-body-of-an-order';
const PROPERTY = 'dummy-property-value';
const PASSWORD = 'dummy-password-of-alice';
const WRONG_PASSWORD = 'dummy-wrong-password';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({
    dev: true,
    secure: true,
    autoRestart: false,
    settings: { logLevel: 'debug' },
  });
  await cluster.createTopic('orders');
  await cluster.admin.access.createUser({ name: 'alice', password: PASSWORD });
  await cluster.run('acl', 'grant', 'alice', '--resource', 'Cluster:*', '--actions', 'All');
  const producer = await cluster.producer({ topics: ['orders'] });
  const consumer = await cluster.simpleConsumer({
    group: 'billing',
    subscriptions: { orders: '*' },
    awaitMs: 1_000,
  });
  await producer.send({ topic: 'orders', body: BODY, properties: { card: PROPERTY } });
  await waitFor(async () => (await consumer.receive(1, 60_000)).length === 1);
  await Promise.all([producer.close(), consumer.close()]);
});

test('only a Super user gets a bundle', async () => {
  const file = join(cluster.directory, 'refused.tar.gz');
  const args = ['debug', 'bundle', '--output', file, '--endpoints', cluster.endpoints];
  const as = (password: string) =>
    raftmqInProcess(args, { RAFTMQ_USER: 'alice', RAFTMQ_PASSWORD: password });
  expect(await as(PASSWORD)).toMatchObject({ code: 1, stderr: expect.stringContaining('Super') });
  expect([(await as(WRONG_PASSWORD)).code, existsSync(file)]).toEqual([1, false]);
});

test('a bundle has all nodes that run, lists the others, and has no secret or body', async () => {
  const down = await cluster.follower();
  await down.kill();
  const file = join(cluster.directory, 'bundle.tar.gz');
  const { code, stdout } = await cluster.cli(['debug', 'bundle', '--output', file, '--json']);
  expect(code).toBe(1);
  const result = JSON.parse(stdout);
  const read = (name: string): string =>
    execFileSync('tar', ['-xzOf', file, `raftmq-debug/${name}`], { maxBuffer: 2 ** 24 }).toString();
  const { nodes, missing } = JSON.parse(read('manifest.json')) as {
    nodes: string[];
    missing: unknown;
  };
  expect(result).toMatchObject({ nodes, missing });
  expect(missing).toMatchObject([{ name: `brokers/broker-a-${down.id}` }]);
  expect(nodes.filter((name) => name.startsWith('brokers/'))).toHaveLength(2);
  expect(nodes.at(-1)).toMatch(/^nameservers\/127\.0\.0\.1_\d+$/);
  for (const node of nodes) {
    expect(JSON.parse(read(`${node}/settings.json`))).toMatchObject({
      clusterSecretFile: '(hidden)',
    });
    expect(read(`${node}/metrics.txt`)).toContain('\nraftmq_');
    expect(read(`${node}/log.jsonl`)).toContain('"level":"info"');
  }
  expect(read('doctor.json')).toContain('replica-down');
  expect(read('consumer-groups.json')).toContain('billing');

  const everything = gunzipSync(readFileSync(file)).toString();
  expect(everything).toContain('alice');
  const clusterSecret = readFileSync(cluster.secretFile, 'utf8').trim();
  for (const secret of [
    BODY,
    PROPERTY,
    PASSWORD,
    WRONG_PASSWORD,
    cluster.credentials!.secretKey,
    clusterSecret,
  ]) {
    const bytes = Buffer.from(secret);
    const forms = [secret, bytes.toString('hex'), bytes.toString('base64'), bytes.join()];
    expect(forms.filter((form) => everything.includes(form))).toEqual([]);
  }
  expect(statSync(file).mode & 0o077).toBe(0);
  await expect(cluster.run('debug', 'bundle', '--output', file)).rejects.toThrow('cannot create');
});
