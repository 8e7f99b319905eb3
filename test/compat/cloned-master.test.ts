/* A clone of a master with S3 changes neither the original nor its bucket (ADR 0103). */
import { randomBytes } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { onCleanup, raftmqInProcess, startCluster } from '../harness/index.js';
import { messagingClient } from '../harness/messaging.js';
import {
  changeEverything,
  cloneOf,
  findingsOf,
  seed,
  stateOf,
} from '../integration/replication/copies.js';
import { startS3Server } from '../s3/servers.js';
import { describeWith } from '../with-tools.js';

const body = (): string => randomBytes(384 * 1024).toString('base64');

describeWith('minio')('a clone of a master with S3', () => {
  test('reads the objects of its original, and writes only to its own folder once it is detached', async () => {
    const server = await startS3Server('minio');
    onCleanup(() => server.stop());
    const options = {
      processes: true,
      clusterSecret: true,
      variables: server.variables,
      settings: {
        archiveBucket: `s3://${server.bucket}/mq`,
        localRetentionMs: 0,
        segmentSizeBytes: '1MiB',
      },
    };
    const objects = async (): Promise<string[]> =>
      (await server.keys()).filter((key) => !key.includes('access-check')).sort();
    const cluster = await startCluster({ ...options, pair: 'ASYNC_MASTER' });
    await seed(cluster);
    await cluster.createTopic('old');
    const producer = await cluster.producer();
    for (let n = 0; n < 8; n++) await producer.send({ topic: 'old', body: body() });
    await cluster.run('config', 'set', 'archiveAfterMs', '1s');
    await cluster.eventually('messages are in S3', async () =>
      /MiB in S3/.test(await cluster.run('topic', 'describe', 'old')),
    );
    await cluster.run('config', 'set', 'archiveAfterMs', '1h');
    await cluster.run('config', 'set', 'localRetentionMs', '1h');

    const staging = await startCluster({ ...options, nameserver: true, groups: 0 });
    const copy = await cloneOf(cluster.node(0), staging);
    await cluster.ready();
    const state = await stateOf(cluster);
    const keys = await objects();
    const archiveMore = async (): Promise<void> => {
      await staging.run('config', 'set', 'localRetentionMs', '0');
      await staging.run('config', 'set', 'archiveAfterMs', '1s');
      const tester = await staging.producer();
      for (let n = 0; n < 4; n++) await tester.send({ topic: 'old', body: body() });
    };
    // A clone of a whole machine keeps its inodes.
    await (await copy.start({ stableInodes: false })).ready();
    await archiveMore();
    expect(await changeEverything(staging, cluster)).toContain('topic delete orders --yes');
    await staging.eventually('the copy says why it does not use the bucket', async () =>
      (await findingsOf(staging, 's3-failing')).includes('raftmq detach'),
    );
    // The copy does not even call the slave of its original.
    expect(await findingsOf(cluster, 'copy-refused')).toBe('[]');
    expect(await objects()).toEqual(keys);

    await copy.stop();
    const detach = ['detach', '--data-dir', copy.dataDir, '--cluster', 'staging', '--yes'];
    expect(await raftmqInProcess(detach)).toMatchObject({ code: 0 });
    await (await copy.start({ cluster: 'staging' })).ready();
    await staging.run('cluster', 'resume', 'broker-a');
    const folderOf = (key: string): string | undefined => key.split('/')[1];
    await staging.eventually(
      'the copy has its own folder',
      async () => new Set((await objects()).map(folderOf)).size === 2,
    );
    expect(await messagingClient(staging, 'gRPC').consume('old', 12)).toHaveLength(12);
    await staging.run('topic', 'delete', 'old', '--yes');
    expect((await objects()).filter((key) => folderOf(key) === folderOf(keys[0]!))).toEqual(keys);
    expect(await stateOf(cluster)).toEqual(state);
  }, 180_000);
});
