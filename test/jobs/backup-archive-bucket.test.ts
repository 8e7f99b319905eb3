import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { archiveLog } from '../harness/archive-log.js';
import {
  autoClose,
  createCluster,
  raftmq,
  startCluster,
  temporaryDirectory,
  type Cluster,
} from '../harness/index.js';
import { startS3Server } from '../s3/servers.js';
import { testWith } from '../with-tools.js';

/** Whether the first file, which has the message, has no local data part. */
const isUploaded = (cluster: Cluster): boolean =>
  readdirSync(join(cluster.node().dataDir, 'archive'))[0]!.endsWith('.index');

testWith('minio')(
  'a backup has the files that are in S3, and restores them to the disk or to a bucket',
  async () => {
    const s3 = await startS3Server('minio');
    autoClose({ close: () => s3.stop() });
    const settings = { archiveBucket: `s3://${s3.bucket}/archive`, localRetentionMs: 0 };
    const options = { processes: true, variables: s3.variables, settings };
    const backup = temporaryDirectory();
    const original = await startCluster(options);
    await original.createTopic('orders');
    await (await original.producer()).send({ topic: 'orders', body: 'uploaded'.padEnd(2_000_000) });
    await archiveLog(original);
    await waitFor(() => isUploaded(original), 'only the bucket has the data');

    s3.setOutage('reset');
    await expect(original.run('backup', '--to', backup)).rejects.toThrow('S3 cannot be read');
    s3.setOutage(null);
    await original.run('backup', '--to', backup);
    await original.stop();
    const objects = await s3.keys();

    s3.setOutage('reset');
    const restored = await createCluster(options);
    await restored.run(
      'restore',
      '--from',
      backup,
      '--data-dir',
      restored.node().dataDir,
      '--archive-bucket',
      'none',
    );
    await restored.start();
    expect(await restored.run('message', 'list', '--topic', 'orders')).toContain('uploaded');

    s3.setOutage(null);
    await waitFor(
      async () => (await s3.keys()).length >= 2 * objects.length && isUploaded(restored),
      'the files are uploaded again',
    );
    expect(await s3.keys()).toEqual(expect.arrayContaining(objects));

    const restoreWithS3 = async (cluster: Cluster, ...args: string[]): Promise<void> => {
      const variables = { ...cluster.variables(), ...s3.variables };
      expect(await raftmq(['restore', ...args], variables)).toMatchObject({ code: 0 });
    };
    const folder = `s3://${s3.bucket}/${dirname(objects[0]!)}`;
    await restoreWithS3(restored, 'topic', 'orders', '--from-archive', folder, '--as', 'copy');
    expect(await restored.run('message', 'list', '--topic', 'copy')).toContain('uploaded');
    await restored.stop();

    const moved = await createCluster(options);
    const to = ['--data-dir', moved.node().dataDir, '--archive-bucket', `s3://${s3.bucket}/moved`];
    await restoreWithS3(moved, '--from', backup, ...to);
    expect(isUploaded(moved)).toBe(true);
    const before = await s3.keys();
    await moved.start();
    expect(await moved.run('message', 'list', '--topic', 'orders')).toContain('uploaded');
    await waitFor(
      async () => (await s3.keys()).length >= before.length + objects.length,
      'the broker group has copied the objects into its own folder',
    );
  },
);
