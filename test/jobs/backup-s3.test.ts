/* Backups to a real S3 server, through the `raftmq` command. The tests build on each other. */
import { spawn } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as s3 from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type Producer, SimpleConsumer } from '@raftmq/client';
import { CHECKOUT } from '../checkout.js';
import { createCluster, raftmq, startCluster, type Cluster } from '../harness/index.js';
import { hasTools } from '../tools.js';
import { type SeaweedFs, startSeaweedFs } from './s3/seaweedfs.js';

const Bucket = 'backups';
const LOCATION = `s3://${Bucket}/site one/mq`;
const PREFIX = 'site one/mq/broker-a/';

(hasTools(['seaweedfs']) ? describe : describe.skip)('backups in S3', () => {
  const closing: (() => unknown)[] = [];
  const sent: string[] = [];
  let root: string;
  let server: SeaweedFs;
  let cluster: Cluster;
  let producer: Producer;

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'raftmq-s3-'));
    closing.push(() => rmSync(root, { recursive: true, force: true }));
    server = await startSeaweedFs(root, Bucket);
    closing.push(() => server.stop());
    cluster = await startCluster({ replicas: 3 });
    await cluster.createTopic('orders');
    producer = await cluster.producer({ topics: ['orders'] });
  }, 180_000);

  afterAll(async () => {
    for (const close of closing.reverse()) await close();
  });

  async function send(count: number, sizeBytes: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const body = randomBytes(sizeBytes);
      const { messageId } = await producer.send({ topic: 'orders', body });
      sent.push(`${messageId} ${hash('sha256', body)}`);
    }
  }

  async function received(endpoints: string, topic: string, count: number): Promise<string[]> {
    const subscriptions = { [topic]: '*' };
    const consumer = new SimpleConsumer({ endpoints, group: topic, subscriptions, awaitMs: 300 });
    await consumer.start();
    const found: string[] = [];
    await waitFor(async () => {
      const messages = await consumer.receive(32, 600_000);
      found.push(...messages.map(({ messageId, body }) => `${messageId} ${hash('sha256', body)}`));
      return messages.length === 0 && found.length >= count;
    }, `${count} messages arrive`);
    await consumer.close();
    return found;
  }

  async function command<T>(words: string[], variables = {}): Promise<T> {
    const result = await raftmq([...words, '--json'], { ...server.variables, ...variables });
    if (result.code !== 0) throw new Error(`raftmq ${words.join(' ')} failed: ${result.stderr}`);
    return JSON.parse(result.stdout) as T;
  }

  const backupWords = (): string[] => [
    'backup',
    '--to',
    LOCATION,
    '--endpoints',
    cluster.endpoints,
  ];
  const backUp = async (...flags: string[]): Promise<string> =>
    (await command<{ generation: string }>([...backupWords(), ...flags])).generation;

  async function generations(): Promise<string[]> {
    type Listed = { backups: { manifest: { generation: string } }[] };
    const { backups } = await command<Listed>(['backup', 'list', '--from', `${LOCATION}/`]);
    return backups.map(({ manifest }) => manifest.generation);
  }

  async function objects(part: string): Promise<s3._Object[]> {
    const list = new s3.ListObjectsV2Command({ Bucket, Prefix: PREFIX + part });
    return (await server.client.send(list)).Contents ?? [];
  }

  async function uploads(): Promise<string[]> {
    const { Uploads = [] } = await server.client.send(
      new s3.ListMultipartUploadsCommand({ Bucket }),
    );
    return Uploads.map(({ Key }) => Key!);
  }

  test('a killed upload adds no generation and deletes none; later runs are incremental', async () => {
    await send(20, 100);
    const first = await backUp();
    await send(36, 1024 ** 2);
    const launcher = join(CHECKOUT, 'packages/cli/bin/raftmq.js');
    const killed = spawn(process.execPath, [launcher, ...backupWords(), '--keep=1', '--rate=10'], {
      env: { ...process.env, ...server.variables },
      stdio: 'ignore',
    });
    const exited = once(killed, 'exit');
    try {
      await waitFor(async () => (await uploads()).length > 0, 'a multipart upload starts');
    } finally {
      killed.kill('SIGKILL');
    }
    await exited;
    expect(await generations()).toEqual([first]);
    await command(['backup', 'verify', '--from', LOCATION]);

    // Only uploads of old runs are aborted.
    const recent = await uploads();
    const Key = `${PREFIX}state-20200101T000000.000Z`;
    await server.client.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }));
    const second = await backUp();
    expect(await uploads()).toEqual(recent);

    const before = await objects('commitlog/');
    await send(5, 100);
    const third = await backUp('--keep', '2');
    const after = await objects('commitlog/');
    expect(after.slice(0, -1)).toEqual(before);
    expect(after.at(-1)!.Size).toBeLessThan(64 * 1024);
    expect(await generations()).toEqual([third, second]);
    expect(await objects(`state-${first}`)).toEqual([]);
  });

  test('a restore has every message, although a download breaks off', async () => {
    let broken = 0;
    const proxy = createServer(({ url: path, method, headers }, response) => {
      request({ host: '127.0.0.1', port: server.port, path, method, headers }, (upstream) => {
        response.writeHead(upstream.statusCode!, upstream.headers);
        if (Number(upstream.headers['content-length']) < 1e6 || method !== 'GET' || broken++ > 0) {
          upstream.pipe(response);
          return;
        }
        response.write('partial', () => response.destroy());
        upstream.resume();
      }).end();
    }).listen(0, '127.0.0.1');
    closing.push(() => proxy.close());
    await once(proxy, 'listening');
    const endpoint = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;

    const restored = await createCluster({ replicas: 3 });
    const places = restored.brokers().flatMap(({ dataDir }) => ['--data-dir', dataDir]);
    const words = ['restore', '--from', LOCATION, '--if-empty', ...places];
    expect(await command([...words, '--s3-endpoint', endpoint])).toMatchObject({
      restored: true,
    });
    await restored.start();
    try {
      expect(broken).toBeGreaterThan(1);
      await restored.leader();
      expect(await received(restored.endpoints, 'orders', sent.length)).toEqual(sent);
      expect(await command(words, { AWS_SECRET_ACCESS_KEY: 'wrong' })).toMatchObject({
        restored: false,
      });
    } finally {
      await restored.stop();
    }
  });

  test('a topic is restored from an older generation', async () => {
    const [, older] = await generations();
    await command([
      ...['restore', 'topic', 'orders', '--as', 'again', '--from', LOCATION],
      ...['--generation', older!, '--endpoints', cluster.endpoints],
    ]);
    expect(await received(cluster.endpoints, 'again', sent.length - 5)).toEqual(sent.slice(0, -5));
  });

  test('a changed object fails the verification and the restore', async () => {
    const { Key } = (await objects('commitlog/')).at(-1)!;
    const { Body: stream } = await server.client.send(new s3.GetObjectCommand({ Bucket, Key }));
    const Body = Buffer.from(await stream!.transformToByteArray());
    Body[Body.length - 9]! ^= 1;
    await server.client.send(new s3.PutObjectCommand({ Bucket, Key, Body }));
    const verified = await raftmq(['backup', 'verify', '--from', LOCATION], server.variables);
    expect(verified).toMatchObject({ code: 1, stdout: expect.stringContaining(Key!) });
    const target = join(root, 'target');
    await expect(command(['restore', '--from', LOCATION, '--data-dir', target])).rejects.toThrow(
      'BACKUP_DAMAGED',
    );
    expect(existsSync(target)).toBe(false);
  });

  test.each([
    [
      LOCATION,
      { AWS_SECRET_ACCESS_KEY: 'wrong' },
      /SignatureDoesNotMatch.*Check the AWS credentials/,
    ],
    [LOCATION, { AWS_ACCESS_KEY_ID: '', HOME: '/nonexistent' }, /Set AWS_ACCESS_KEY_ID/],
    [LOCATION, { RAFTMQ_S3_ENDPOINT: 'http://127.0.0.1:1' }, /ECONNREFUSED.*--s3-endpoint/],
    [LOCATION, { RAFTMQ_S3_ENDPOINT: 'localhost:9000' }, /must be a URL/],
    ['s3://no-bucket', {}, /Create the bucket first/],
    [`s3://${Bucket}`, {}, /holds no backup/],
    ['gs://bucket', {}, /a directory or s3:/],
  ])('%s with %j is explained', async (location, variables, text) => {
    await expect(command(['backup', 'list', '--from', location], variables)).rejects.toThrow(text);
  });
});
