/* The S3 tier on real servers. The tests of each server build on each other. */
import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import * as s3 from '@aws-sdk/client-s3';
import { afterEach, beforeAll, expect, test } from '@jest/globals';
import { hasRecords } from '@raftmq/broker-store';
import { responseCode } from '@raftmq/protocol';
import {
  createCluster,
  followAdvice,
  onCleanup,
  raftmq,
  type Cluster,
  type ClusterNode,
} from '../harness/index.js';
import { messagingClient, SLOW_S3_MESSAGE } from '../harness/messaging.js';
import { pullFields } from '../harness/remoting-client.js';
import { startS3Server, type S3Server } from '../s3/servers.js';
import { describeWith } from '../with-tools.js';

/** The paths of the local parts, apart from files without records, which are never uploaded. */
function filesOf({ dataDir }: ClusterNode, part: string): string[] {
  const isEmpty = (path: string): boolean => {
    const data = statSync(path.replace(/index$/, 'data'), { throwIfNoEntry: false });
    return data !== undefined && !hasRecords({ data: { sizeBytes: data.size } });
  };
  return readdirSync(join(dataDir, 'archive'))
    .map((name) => join(dataDir, 'archive', name))
    .filter((path) => path.endsWith(`.${part}`) && !isEmpty(path));
}

for (const kind of ['minio', 'garage'] as const)
  describeWith(kind)(`tiered storage in ${kind}`, () => {
    // In one file, they need a multipart upload.
    const bodies = Array.from({ length: 16 }, () => randomBytes(384 * 1024).toString('base64'));
    let server: S3Server;
    let cluster: Cluster;

    beforeAll(async () => {
      server = await startS3Server(kind);
      onCleanup(() => server.stop());
      server.setOutage('reset');
      cluster = await createCluster({
        replicas: 3,
        processes: true,
        variables: server.variables,
        settings: {
          archiveBucket: `s3://${server.bucket}/mq`,
          localRetentionMs: 0,
          segmentSizeBytes: '1MiB',
        },
      });
      await cluster.start();
      for (const topic of ['old', 'new']) await cluster.createTopic(topic);
    });

    afterEach(() => server.setOutage(null));

    const untilFinding = (code: string, isPresent = true) =>
      cluster.eventually(`the finding ${code} is ${isPresent ? 'present' : 'absent'}`, async () => {
        const { findings } = await cluster.admin.cluster.diagnose();
        return findings.some((one) => one.code === code) === isPresent;
      });

    async function expectAllMessages(group: string): Promise<void> {
      const received = await messagingClient(cluster, 'gRPC').consume('old', bodies.length, {
        group,
      });
      expect(received.map((body) => bodies.indexOf(body))).toEqual([...bodies.keys()]);
    }

    test('an unusable bucket is reported at the start, and the data leaves the disks once it works', async () => {
      await untilFinding('s3-failing');
      server.setOutage(null);
      const producer = await cluster.producer();
      for (const body of bodies) await producer.send({ topic: 'old', body });
      await cluster.run('config', 'set', 'archiveAfterMs', '1s');
      await cluster.eventually('only the indexes are local', () =>
        cluster
          .brokers()
          .every(
            (node) =>
              filesOf(node, 'index').length > 0 &&
              filesOf(node, 'data').length === 0 &&
              !readdirSync(join(node.dataDir, 'commitlog')).includes('0'.repeat(20)),
          ),
      );
      await cluster.run('config', 'set', 'archiveAfterMs', '1h');
      await untilFinding('s3-failing', false);
      expect(await cluster.run('topic', 'describe', 'old')).toMatch(
        /\d(Ki)?B in the archive, [\d.]+MiB in S3/,
      );
    });

    test('a consumer is told when the bucket is slow', async () => {
      server.setOutage('silence');
      const options = { group: 'hurried', subscriptions: { old: '*' }, awaitMs: 0 };
      const consumer = await cluster.simpleConsumer(options);
      await expect(consumer.receive(32, 600_000)).rejects.toThrow(SLOW_S3_MESSAGE);
    });

    test('an outage delays only old messages, and skips none', async () => {
      server.setOutage('reset');
      await expect(expectAllMessages('delayed')).rejects.toThrow(
        'archived messages cannot be read now',
      );
      await untilFinding('s3-failing');
      const client = messagingClient(cluster, 'gRPC');
      await client.send('new', { body: 'recent' });
      expect(await client.consume('new', 1)).toEqual(['recent']);
      server.setOutage(null);
      await untilFinding('s3-failing', false);
      await expectAllMessages('delayed');
    });

    test('all replicas rebuild their indexes from the bucket, also without archiveBucket', async () => {
      const isUploaded = (node: ClusterNode): boolean => filesOf(node, 'data').length === 0;
      await cluster.eventually('all files are in S3', () => cluster.brokers().every(isUploaded));
      await Promise.all(cluster.brokers().map((node) => node.stop('SIGKILL')));
      for (const node of cluster.brokers()) for (const path of filesOf(node, 'index')) rmSync(path);
      await Promise.all(cluster.brokers().map((node) => node.start({ archiveBucket: undefined })));
      await cluster.ready();
      await cluster.eventually('every replica has an index', () =>
        cluster.brokers().every((node) => filesOf(node, 'index').length > 0),
      );
      await cluster.eventually(
        'the leader has opened all indexes',
        async () => (await cluster.metricSum(/^raftmq_archive_missing_files/)) === 0,
      );
      await expectAllMessages('rebuilt');
    });

    test('a backup to the same server aborts an abandoned upload', async () => {
      const { bucket: Bucket, client, variables } = server;
      const Key = 'backup/broker-a/state-20200101T000000.000Z';
      await client.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }));
      const words = ['backup', '--to', `s3://${Bucket}/backup`, '--endpoints', cluster.endpoints];
      expect(await raftmq(words, variables)).toEqual(expect.objectContaining({ code: 0 }));
      const { Uploads = [] } = await client.send(
        new s3.ListMultipartUploadsCommand({ Bucket, Prefix: Key }),
      );
      expect(Uploads).toEqual([]);
    });

    test('the scrub finds a deleted object, and an operator can give it up', async () => {
      const Key = (await server.keys()).find((key) => /^mq\/broker-a-.*\.data$/.test(key));
      await server.client.send(new s3.DeleteObjectCommand({ Bucket: server.bucket, Key }));
      expect(await cluster.transcript('raft scrub --timeout 1s')).toMatch(/^1 .*damaged.*s3/s);
      await followAdvice(cluster, 's3-object-missing', {
        says: '"raftmq raft accept-loss broker-a"',
        async request() {
          // A pull of lost messages only names the offset after them, as for a filter.
          const pull = { ...pullFields('old'), sysFlag: 6 };
          const { code, fields } = await cluster.remoting().call('PULL_MESSAGE', pull);
          expect([responseCode.SUCCESS, responseCode.PULL_RETRY_IMMEDIATELY]).toContain(code);
          expect(Number(fields['nextBeginOffset'])).toBeGreaterThan(0);
        },
      });
    });
  });

describeWith('minio')('a damaged object', () => {
  test('is remembered across a restart, and repaired from a replica that returns', async () => {
    const server = await startS3Server('minio');
    onCleanup(() => server.stop());
    const { bucket: Bucket, client, variables } = server;
    const settings = { archiveBucket: `s3://${Bucket}/mq`, segmentSizeBytes: '1MiB' };
    const cluster = await createCluster({ replicas: 3, processes: true, variables, settings });
    await cluster.start();
    await cluster.createTopic('old');
    const bodies = Array.from({ length: 4 }, () => randomBytes(384 * 1024).toString('base64'));
    const producer = await cluster.producer();
    for (const body of bodies) await producer.send({ topic: 'old', body });
    await cluster.run('config', 'set', 'archiveAfterMs', '1s');
    await cluster.eventually('every replica has replaced its log with a file', () =>
      cluster
        .brokers()
        .every((node) => !readdirSync(join(node.dataDir, 'commitlog')).includes('0'.repeat(20))),
    );
    const absent = await cluster.follower();
    const others = cluster.brokers().filter((node) => node !== absent);
    const name = basename(filesOf(absent, 'data').sort()[0]!, '.data');
    await absent.stop();
    await cluster.run('config', 'set', 'localRetentionMs', '0');
    await cluster.eventually('the file is only in S3', () =>
      others.every((node) => !filesOf(node, 'data').some((path) => path.includes(name))),
    );
    const Key = (await server.keys()).find((key) => key.includes(name) && key.endsWith('.data'));
    const { Body } = await client.send(new s3.GetObjectCommand({ Bucket, Key }));
    const bytes = await Body!.transformToByteArray();
    bytes[bytes.length >> 1]! ^= 1;
    await client.send(new s3.PutObjectCommand({ Bucket, Key, Body: bytes }));
    const untilDamaged = (count: number, nodes: ClusterNode[]) =>
      cluster.eventually(
        `each replica reports ${count} damaged objects`,
        async () =>
          (await cluster.metricSum(/^raftmq_s3_missing_objects/, nodes)) === count * nodes.length,
      );

    expect(await cluster.transcript('raft scrub --timeout 1s')).toMatch(/^1 .*damaged.*s3/s);
    await untilDamaged(1, others);
    await Promise.all(others.map((node) => node.stop('SIGKILL')));
    await Promise.all(others.map((node) => node.start()));
    await untilDamaged(1, others);

    await absent.start();
    await untilDamaged(0, cluster.brokers());
    const received = await messagingClient(cluster, 'gRPC').consume('old', bodies.length);
    expect(received.map((body) => bodies.indexOf(body))).toEqual([...bodies.keys()]);
  });
});
