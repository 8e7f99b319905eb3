/* What the copies of a secured broker's data contain, and who learns where they are stored. */
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { beforeAll, expect, test } from '@jest/globals';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { readDataPart } from '@raftmq/broker-store';
import { archiveLog } from '../../harness/archive.js';
import { credentialsOf, onCleanup, startCluster, type Cluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

const BUCKET = 'private-bucket';
const S3_USER = 'arn:aws:iam::111122223333:user/dummy';
const topic = 'orders';

const objects = new Map<string, Buffer>();
let isDenying = false;
let cluster: Cluster;
let position: number;

/** The part of S3 that a broker needs for small objects. */
async function startBucket(): Promise<Record<string, string>> {
  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url!, 'http://s3');
    const fail = (status: number, code: string): unknown =>
      response
        .writeHead(status)
        .end(`<Error><Code>${code}</Code><Message>${S3_USER}</Message></Error>`);
    void buffer(request).then((body) => {
      if (isDenying) return fail(403, 'AccessDenied');
      if (request.method === 'PUT') objects.set(pathname, body);
      if (request.method === 'DELETE') objects.delete(pathname);
      if (request.method !== 'GET') return response.end();
      if (searchParams.has('uploads')) return response.end('<ListMultipartUploadsResult/>');
      const [from, through] = request.headers.range!.match(/\d+/g)!.map(Number);
      const part = objects.get(pathname)?.subarray(from, through! + 1);
      return part === undefined ? fail(404, 'NoSuchKey') : response.writeHead(206).end(part);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onCleanup(() => server.close().closeAllConnections());
  return {
    AWS_ACCESS_KEY_ID: 'dummy',
    AWS_SECRET_ACCESS_KEY: 'dummy-s3-secret',
    RAFTMQ_S3_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    RAFTMQ_S3_PATH_STYLE: 'true',
  };
}

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());

beforeAll(async () => {
  cluster = await startCluster({
    secure: true,
    processes: true,
    variables: await startBucket(),
    settings: { archiveBucket: `s3://${BUCKET}/mq`, localRetentionMs: 0 },
  });
  const acl = [
    { resource: `Topic:${topic}`, actions: ['Sub', 'Get'] },
    { resource: 'Group:*', actions: ['Sub'] },
  ] as const;
  for (const name of ['tenant', 'leaver']) await cluster.addUser({ name, acl });
  await cluster.createTopic(topic);
  await cluster.remoting().send(topic, 'x'.repeat(2_000_000), { KEYS: 'k' });
  position = (await cluster.remoting().pull(topic))[0]!.physicalOffset;
  await archiveLog(cluster);
  await waitFor(async () => {
    const { tiers } = await cluster.admin.topics.inspect(topic);
    const local = readdirSync(join(cluster.node().dataDir, 'archive'));
    const isUploaded = (name: string): boolean =>
      name.endsWith('.data') && [...objects.keys()].some((key) => key.includes(name.slice(0, -5)));
    return tiers.s3Bytes > 0 && !local.some(isUploaded);
  }, 'only the bucket has the message');
});

test('no copy of the state has a readable password, and the bucket has no users', async () => {
  const [backup, bundle] = ['backup', 'bundle.tar.gz'].map((name) => join(cluster.directory, name));
  await cluster.run('backup', '--to', backup!);
  await cluster.run('debug', 'bundle', '--output', bundle!);
  const snapshot = join(cluster.node().dataDir, 'install/snapshot');
  const states = [snapshot, ...filesIn(backup!).filter((path) => path.includes('/state-'))];
  // The search works: each copy of the state has the user.
  expect(states.map((path) => readFileSync(path).includes('leaver'))).toEqual([true, true]);

  const files = [snapshot, bundle!, ...filesIn(backup!)];
  expect(files.filter((path) => (statSync(path).mode & 0o077) !== 0)).toEqual([]);
  const contents = files.map((path) =>
    path === bundle ? gunzipSync(readFileSync(path)) : readFileSync(path),
  );
  const secrets = ['admin', 'tenant', 'leaver'].map((name) => credentialsOf(name).secretKey);
  for (const secret of [...secrets, 'dummy-s3-secret'])
    expect([...contents, ...objects.values()].filter((bytes) => bytes.includes(secret))).toEqual(
      [],
    );

  // The blocks are compressed, but each belongs to a topic.
  const owners = new Set<string>();
  for (const [key, bytes] of objects) {
    const [, name] = /([^/]+)-\w{16}\.data$/.exec(key) ?? [];
    if (name === undefined) continue;
    const read = async (at: number, sizeBytes: number) => bytes.subarray(at, at + sizeBytes);
    for await (const piece of readDataPart(name, read, bytes.length))
      if (piece.kind === 'block') owners.add(piece.topic);
  }
  owners.delete('filler');
  expect([...owners]).toEqual([topic]);
});

test('a user who was deleted after the local snapshot does not return with it', async () => {
  const node = cluster.node();
  await cluster.admin.access.deleteUser('leaver');
  await node.whileDown(() => rmSync(join(node.dataDir, 'state'), { recursive: true }));
  const outcomes = new Set<number>();
  await waitFor(async () => {
    const call = (user: string) =>
      cluster.remoting(node, credentialsOf(user)).call('GET_MAX_OFFSET', { topic, queueId: 0 });
    outcomes.add((await call('leaver')).code);
    return (await call('tenant')).code === 0;
  }, 'the other user is served');
  expect(outcomes).not.toContain(0);
});

test('a failure of the bucket is explained to the operator, and only named to a tenant', async () => {
  const node = cluster.node();
  isDenying = true;
  // The block cache is empty afterward.
  await node.restart();
  await cluster.waitForLogin('tenant');
  const tenant = credentialsOf('tenant');
  const remoting = cluster.remoting(node, tenant);
  const remarkOf = async (...request: Parameters<typeof remoting.call>) =>
    (await remoting.call(...request)).remark;
  const list = async (user: string) =>
    (await cluster.cli(['message', 'list', '--topic', topic], user)).stderr;
  const consumer = await cluster.simpleConsumer({
    credentials: tenant,
    group: 'g',
    subscriptions: { [topic]: '*' },
    awaitMs: 1_000,
  });
  const reads = {
    pull: () => remarkOf('PULL_MESSAGE', pullFields(topic)),
    pop: () =>
      remarkOf('POP_MESSAGE', {
        topic,
        consumerGroup: 'p',
        queueId: 0,
        maxMsgNums: 1,
        invisibleTime: 60_000,
        pollTime: 0,
      }),
    view: () => remarkOf('VIEW_MESSAGE_BY_ID', { topic, offset: position }),
    receive: () => consumer.receive(1, 60_000).then(String, errorText),
    list: () => list('tenant'),
  };
  const details = new RegExp([BUCKET, S3_USER, 'AccessDenied', node.dataDir].join('|'));
  for (const [name, read] of Object.entries(reads)) {
    const text = await waitFor(read, `the ${name} fails`);
    expect([name, text]).toEqual([name, expect.stringMatching(/ARCHIVE_UNAVAILABLE.*try again/)]);
    expect(text).not.toMatch(details);
  }
  for (const path of ['/metrics', '/readyz', '/stopz', '/membership'])
    expect((await node.get(path)).body).not.toMatch(details);

  expect(await list('admin')).toContain(S3_USER);
  expect(await cluster.transcript('doctor')).toContain(S3_USER);
  const { files } = (await cluster.admin.cluster.debugInfo())[0]!;
  expect(Object.values(files).join()).toMatch(
    new RegExp(`request failed.*${S3_USER}|${S3_USER}.*request failed`),
  );
});
