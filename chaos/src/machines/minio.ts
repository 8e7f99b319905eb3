/* A MinIO server on loopback. Each broker reaches it through a relay of its own, which can be cut. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  paginateListObjectsV2,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { until } from '../util/time.js';
import { Machine } from './machine.js';
import { type Environment } from './server.js';

const HOST = '127.0.0.1';
const REGION = 'us-east-1';
const BUCKET = 'chaos';

interface Relay {
  readonly server: Server;
  readonly sockets: Set<Socket>;
  isCut: boolean;
}

export class Minio {
  /** The value of the setting `archiveBucket`. */
  readonly url = `s3://${BUCKET}/archive`;
  readonly #port: number;
  readonly #credentials = {
    accessKeyId: 'chaos',
    secretAccessKey: randomBytes(16).toString('hex'),
  };
  readonly #client: S3Client;
  readonly #relays = new Map<Machine, Relay>();

  /**
   * Starts the server, and creates its bucket. The server ends with the network of `env`.
   * @param program the path of the `minio` executable
   * @throws Error if the server does not start
   */
  static async start(env: Environment, program: string, port: number): Promise<Minio> {
    const minio = new Minio(port);
    const machine = new Machine({ ...env, shim: null }, 'minio', [], (own) => [
      program,
      'server',
      `--address=${HOST}:${port}`,
      `--certs-dir=${own.directory}/certs`,
      own.dataDirectory,
    ]);
    machine.variables = {
      MINIO_ROOT_USER: minio.#credentials.accessKeyId,
      MINIO_ROOT_PASSWORD: minio.#credentials.secretAccessKey,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off',
    };
    await env.network.attach(machine);
    await machine.start();
    // Unlike a broker, MinIO does not stop with its parent.
    process.once('exit', () => void machine.kill());
    await until('MinIO to start', env.timeoutMs, () =>
      minio.#client.send(new CreateBucketCommand({ Bucket: BUCKET })),
    );
    return minio;
  }

  private constructor(port: number) {
    this.#port = port;
    this.#client = new S3Client({
      endpoint: `http://${HOST}:${port}`,
      region: REGION,
      forcePathStyle: true,
      credentials: { ...this.#credentials },
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
    });
  }

  /** Gives a broker the address and the credentials. Call it before the broker starts. */
  async attach(broker: Machine): Promise<void> {
    const server = createServer({ noDelay: true }, (socket) => {
      socket.on('error', () => undefined);
      if (relay.isCut) {
        socket.resetAndDestroy();
        return;
      }
      const upstream = connect({ host: HOST, port: this.#port, noDelay: true });
      relay.sockets.add(socket);
      upstream.on('error', () => socket.destroy());
      socket.on('close', () => {
        relay.sockets.delete(socket);
        upstream.destroy();
      });
      socket.pipe(upstream).pipe(socket);
    });
    const relay: Relay = { server, sockets: new Set(), isCut: false };
    this.#relays.set(broker, relay);
    await once(server.listen(0, HOST), 'listening');
    broker.variables = {
      AWS_ACCESS_KEY_ID: this.#credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: this.#credentials.secretAccessKey,
      RAFTMQ_S3_ENDPOINT: `http://${HOST}:${(server.address() as AddressInfo).port}`,
      RAFTMQ_S3_REGION: REGION,
      RAFTMQ_S3_PATH_STYLE: 'true',
    };
  }

  /** While it is cut off, all connections of a broker to the server are reset. */
  setCutOff(broker: Machine, isCut: boolean): void {
    const relay = this.#relays.get(broker)!;
    relay.isCut = isCut;
    if (isCut) for (const socket of relay.sockets) socket.destroy();
  }

  /** The keys of all objects. */
  async keys(): Promise<string[]> {
    const keys: string[] = [];
    const pages = paginateListObjectsV2({ client: this.#client }, { Bucket: BUCKET });
    for await (const { Contents = [] } of pages) keys.push(...Contents.map(({ Key }) => Key!));
    return keys;
  }

  async read(key: string): Promise<Buffer> {
    const { Body } = await this.#client.send(new GetObjectCommand({ Bucket: BUCKET, Key: key }));
    return Buffer.from(await Body!.transformToByteArray());
  }

  async write(key: string, bytes: Buffer): Promise<void> {
    await this.#client.send(new PutObjectCommand({ Bucket: BUCKET, Key: key, Body: bytes }));
  }

  async remove(key: string): Promise<void> {
    await this.#client.send(new DeleteObjectCommand({ Bucket: BUCKET, Key: key }));
  }

  close(): void {
    for (const [broker, { server }] of this.#relays) {
      this.setCutOff(broker, true);
      server.close();
    }
    this.#client.destroy();
  }
}
