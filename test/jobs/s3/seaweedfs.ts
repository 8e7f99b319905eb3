/* SeaweedFS as a real S3 server on loopback, with authentication. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { toolEnv } from '../../tools.js';

const ACCESS_KEY = 'test-access-key';
const SECRET_KEY = 'test-secret-key';

export interface SeaweedFs {
  readonly port: number;
  readonly client: S3Client;
  /** The environment of a `raftmq` command that uses this server. */
  readonly variables: Readonly<Record<string, string>>;
  stop(): Promise<void>;
}

/** Resolves when `bucket` accepts writes. */
export async function startSeaweedFs(directory: string, bucket: string): Promise<SeaweedFs> {
  const allocator = new PortAllocator(loopbackPortIsFree, Math.random);
  const flags = [];
  let port = 0;
  for (const part of ['master', 'volume', 'filer', 's3']) {
    const { grpc, raft } = await allocator.brokerPorts(0);
    flags.push(`-${part}.port=${grpc}`, `-${part}.port.grpc=${raft}`);
    port = grpc;
  }
  const credentials = [{ accessKey: ACCESS_KEY, secretKey: SECRET_KEY }];
  const config = join(directory, 's3.json');
  writeFileSync(
    config,
    JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin'] }] }),
  );
  const server = spawn(
    'weed',
    [
      ...['server', `-dir=${directory}`, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', ...flags],
      ...['-s3', `-s3.config=${config}`, '-s3.port.iceberg=0', '-master.telemetry=false'],
      ...['-master.raftHashicorp', '-master.electionTimeout=1s', '-master.volumeSizeLimitMB=256'],
      ...['-volume.max=32', '-volume.minFreeSpace=0'],
      ...['s3', 'filer'].map((part) => `-${part}.localSocket=${join(directory, `${part}.sock`)}`),
    ],
    { env: toolEnv(), stdio: 'ignore', cwd: directory },
  );
  const exited = once(server, 'exit');
  const endpoint = `http://127.0.0.1:${port}`;
  const client = new S3Client({
    endpoint,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials: { accessKeyId: ACCESS_KEY, secretAccessKey: SECRET_KEY },
  });
  const stop = async (): Promise<void> => {
    client.destroy();
    server.kill('SIGKILL');
    await exited;
  };
  try {
    for (const request of [
      () => client.send(new CreateBucketCommand({ Bucket: bucket })),
      () => client.send(new PutObjectCommand({ Bucket: bucket, Key: 'ready', Body: 'x' })),
    ])
      await waitFor(
        () =>
          request().then(
            () => true,
            () => false,
          ),
        'SeaweedFS is ready',
        90_000,
      );
  } catch (error) {
    await stop();
    throw error;
  }
  const variables = {
    AWS_ACCESS_KEY_ID: ACCESS_KEY,
    AWS_SECRET_ACCESS_KEY: SECRET_KEY,
    AWS_EC2_METADATA_DISABLED: 'true',
    RAFTMQ_S3_ENDPOINT: endpoint,
    RAFTMQ_S3_PATH_STYLE: 'true',
  };
  return { port, client, variables, stop };
}
