/* MinIO and Garage as real S3 servers on loopback, behind a proxy that can cause an outage. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CreateBucketCommand, paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { toolEnv } from '../tools.js';

/** In the format that Garage requires. */
const ACCESS_KEY = `GK${'1'.repeat(24)}`;
const SECRET_KEY = '2'.repeat(64);
const BUCKET = 'raftmq';
const REGION = 'us-east-1';

/** `reset` closes every connection. `silence` accepts requests and never responds. */
type Outage = 'reset' | 'silence' | null;

export interface S3Server {
  /** The name of an empty bucket. */
  readonly bucket: string;
  /** The environment of a broker or a command that uses this server. */
  readonly variables: Readonly<Record<string, string>>;
  /** Works during an outage too. */
  readonly client: S3Client;
  keys(): Promise<string[]>;
  /** Starts an outage; null ends it. */
  setOutage(outage: Outage): void;
  /** Also deletes the data. */
  stop(): Promise<void>;
}

/** Resolves when the bucket exists. Check `hasTools([kind])` first. */
export async function startS3Server(kind: 'minio' | 'garage'): Promise<S3Server> {
  const directory = mkdtempSync(join(tmpdir(), `raftmq-${kind}-`));
  const allocator = new PortAllocator(loopbackPortIsFree, Math.random);
  const { grpc: port, raft: rpcPort } = await allocator.brokerPorts(0);
  const { args, env } =
    kind === 'minio' ? minioCommand(directory, port) : garageCommand(directory, port, rpcPort);
  const proxy = await startProxy(port);
  const server = spawn(kind, args, { env, stdio: 'ignore' });
  const exited = once(server, 'exit');
  const client = new S3Client({
    endpoint: `http://127.0.0.1:${port}`,
    region: REGION,
    forcePathStyle: true,
    credentials: { accessKeyId: ACCESS_KEY, secretAccessKey: SECRET_KEY },
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  });
  const stop = async (): Promise<void> => {
    client.destroy();
    proxy.close();
    server.kill('SIGKILL');
    await exited;
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    if (kind === 'garage') await setUpGarage(env);
    await untilReady(() => client.send(new CreateBucketCommand({ Bucket: BUCKET })));
  } catch (error) {
    await stop();
    throw error;
  }
  const variables = {
    AWS_ACCESS_KEY_ID: ACCESS_KEY,
    AWS_SECRET_ACCESS_KEY: SECRET_KEY,
    AWS_EC2_METADATA_DISABLED: 'true',
    RAFTMQ_S3_ENDPOINT: `http://127.0.0.1:${proxy.port}`,
    RAFTMQ_S3_REGION: REGION,
    RAFTMQ_S3_PATH_STYLE: 'true',
  };
  const keys = async (): Promise<string[]> => {
    const all = [];
    for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket: BUCKET }))
      all.push(...Contents.map(({ Key }) => Key!));
    return all;
  };
  return { bucket: BUCKET, variables, client, keys, setOutage: proxy.setOutage, stop };
}

async function untilReady(request: () => Promise<unknown>): Promise<void> {
  await waitFor(() => request().then(Boolean, () => false), 'the S3 server is ready', 90_000);
}

function minioCommand(directory: string, port: number) {
  return {
    args: [
      'server',
      `--address=127.0.0.1:${port}`,
      `--certs-dir=${directory}/certs`,
      `${directory}/data`,
    ],
    env: toolEnv({
      MINIO_ROOT_USER: ACCESS_KEY,
      MINIO_ROOT_PASSWORD: SECRET_KEY,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off',
    }),
  };
}

function garageCommand(directory: string, port: number, rpcPort: number) {
  const config = `metadata_dir = "${directory}/meta"
data_dir = "${directory}/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:${rpcPort}"
rpc_public_addr = "127.0.0.1:${rpcPort}"
rpc_secret = "${SECRET_KEY}"
[s3_api]
s3_region = "${REGION}"
api_bind_addr = "127.0.0.1:${port}"
`;
  const path = join(directory, 'garage.toml');
  writeFileSync(path, config);
  return { args: ['server'], env: toolEnv({ GARAGE_CONFIG_FILE: path }) };
}

async function setUpGarage(env: NodeJS.ProcessEnv): Promise<void> {
  const garage = (words: string) => promisify(execFile)('garage', words.split(' '), { env });
  await untilReady(() => garage('status'));
  const [nodeId] = (await garage('node id -q')).stdout.split('@');
  await garage(`layout assign -z test -c 10G ${nodeId}`);
  await garage('layout apply --version 1');
  await garage(`key import --yes ${ACCESS_KEY} ${SECRET_KEY}`);
  await garage(`key allow --create-bucket ${ACCESS_KEY}`);
}

async function startProxy(serverPort: number) {
  const sockets = new Set<Socket>();
  let outage: Outage = null;
  const proxy = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => sockets.delete(socket));
    if (outage === 'reset') {
      socket.resetAndDestroy();
      return;
    }
    if (outage === 'silence') {
      socket.resume();
      return;
    }
    const upstream = connect({ host: '127.0.0.1', port: serverPort, noDelay: true });
    upstream.on('error', () => socket.destroy());
    socket.on('close', () => upstream.destroy());
    socket.pipe(upstream).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const setOutage = (next: Outage): void => {
    outage = next;
    for (const socket of sockets) socket.destroy();
  };
  const close = (): void => {
    setOutage('reset');
    proxy.close();
  };
  return { port: (proxy.address() as AddressInfo).port, setOutage, close };
}
