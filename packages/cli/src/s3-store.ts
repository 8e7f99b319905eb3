/* Backups in S3-compatible storage (`docs/internals/adr/0052-backup-generations-and-s3.md`). */
import { hash } from 'node:crypto';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { errorText, MqError } from '@raftmq/base';
import { type BackupFile, type BackupStore } from '@raftmq/broker-store';
import type * as Aws from './aws-client.js';

/** S3 takes at most 10,000 parts, which limits a file to 156 GiB. Two parts are in memory. */
const PART_SIZE_BYTES = 16 * 1024 ** 2;
const ATTEMPTS = 5;
const CONNECT_TIMEOUT_MS = 10_000;
const IDLE_TIMEOUT_MS = 60_000;
const FALLBACK_REGION = 'us-east-1';

/** An empty string leaves the value to the AWS client's own configuration. */
export interface S3Options {
  readonly endpoint: string;
  readonly region: string;
  readonly pathStyle: boolean;
}

interface ObjectName {
  readonly Bucket: string;
  readonly Key: string;
}

/** The fields of the AWS client's errors. */
interface AwsError extends NodeJS.ErrnoException {
  readonly $metadata?: { readonly httpStatusCode?: number };
}

/** Paths are `s3://BUCKET/KEY`. Methods reject with MqError BACKUP_STORAGE_FAILED. */
export class S3Store implements BackupStore {
  readonly #aws: typeof Aws;
  readonly #client: Aws.S3Client;

  private constructor(aws: typeof Aws, client: Aws.S3Client) {
    this.#aws = aws;
    this.#client = client;
  }

  /** Credentials come from the AWS client's standard chain. */
  static async create({ endpoint, region, pathStyle }: S3Options): Promise<S3Store> {
    const bundle = resolve(__dirname, '../bundle/aws-client.js');
    const aws = createRequire(__filename)(bundle) as typeof Aws;
    const client = new aws.S3Client({
      ...(endpoint === '' ? {} : { endpoint }),
      region: region || (await new aws.S3Client().config.region().catch(() => FALLBACK_REGION)),
      forcePathStyle: pathStyle,
      followRegionRedirects: true,
      maxAttempts: ATTEMPTS,
      // Many compatible servers lack the newer checksums, so uploads carry Content-MD5.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      requestHandler: { connectionTimeout: CONNECT_TIMEOUT_MS, socketTimeout: IDLE_TIMEOUT_MS },
    });
    return new S3Store(aws, client);
  }

  list(directory: string): Promise<readonly string[]> {
    const { Bucket, Key: Prefix } = nameOf(`${directory}/`);
    return explained('list', directory, async () => {
      const keys = [];
      for await (const { Contents = [], CommonPrefixes = [] } of this.#aws.paginateListObjectsV2(
        { client: this.#client },
        { Bucket, Prefix, Delimiter: '/' },
      ))
        keys.push(...Contents.map(({ Key }) => Key!), ...CommonPrefixes.map((one) => one.Prefix!));
      const names = keys.map((key) => key.slice(Prefix.length).replace(/\/$/, ''));
      return [...new Set(names)].filter((name) => name !== '').sort();
    });
  }

  async open(path: string): Promise<BackupFile | null> {
    const head = await explained('read', path, () =>
      this.#client.send(new this.#aws.HeadObjectCommand(nameOf(path))).catch((error: AwsError) => {
        if (error.$metadata?.httpStatusCode === 404) return null;
        throw error;
      }),
    );
    if (head === null) return null;
    const sizeBytes = head.ContentLength!;
    return {
      path,
      sizeBytes: () => sizeBytes,
      read: (position, lengthBytes) =>
        explained('read', path, () =>
          this.#read(nameOf(path), position, Math.min(sizeBytes, position + lengthBytes)),
        ),
      close: () => Promise.resolve(),
    };
  }

  async write(path: string, chunks: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<void> {
    const [aws, client, name] = [this.#aws, this.#client, nameOf(path)];
    const writing = <T>(request: Promise<T>): Promise<T> => explained('write', path, () => request);
    const Parts: { PartNumber: number; ETag: string | undefined }[] = [];
    let UploadId: string | undefined;
    let uploaded = Promise.resolve();
    try {
      for await (const Body of inParts(chunks)) {
        const body = { ...name, Body, ContentMD5: hash('md5', Body, 'base64') };
        if (UploadId === undefined && Body.length < PART_SIZE_BYTES) {
          await writing(client.send(new aws.PutObjectCommand(body)));
          return;
        }
        UploadId ??= (await writing(client.send(new aws.CreateMultipartUploadCommand(name))))
          .UploadId;
        await uploaded;
        if (Body.length === 0) break;
        const PartNumber = Parts.length + 1;
        // The next part is read while this part is uploaded.
        uploaded = writing(
          client.send(new aws.UploadPartCommand({ ...body, UploadId, PartNumber })),
        ).then(({ ETag }) => void Parts.push({ PartNumber, ETag }));
        uploaded.catch(() => undefined);
      }
      await uploaded;
      const complete = { ...name, UploadId, MultipartUpload: { Parts } };
      await writing(client.send(new aws.CompleteMultipartUploadCommand(complete)));
    } catch (error) {
      await Promise.allSettled([uploaded]);
      // If this fails too, `discardUploads` frees the parts later.
      if (UploadId !== undefined) await this.#abort(name, UploadId).catch(() => undefined);
      throw error;
    }
  }

  async remove(path: string): Promise<void> {
    await explained('delete', path, () =>
      this.#client.send(new this.#aws.DeleteObjectCommand(nameOf(path))),
    );
  }

  /** Looks at up to 1,000 uploads; later runs find the rest. */
  discardUploads(directory: string, isAbandoned: (path: string) => boolean): Promise<void> {
    const { Bucket, Key: Prefix } = nameOf(`${directory}/`);
    return explained('abort the interrupted uploads in', directory, async () => {
      const list = new this.#aws.ListMultipartUploadsCommand({ Bucket, Prefix });
      for (const { Key = '', UploadId } of (await this.#client.send(list)).Uploads ?? [])
        if (Key.startsWith(Prefix) && isAbandoned(Key))
          await this.#abort({ Bucket, Key }, UploadId);
    });
  }

  async #abort(name: ObjectName, UploadId: string | undefined): Promise<void> {
    await this.#client.send(new this.#aws.AbortMultipartUploadCommand({ ...name, UploadId }));
  }

  /** The AWS client repeats a failed request, but not a download that breaks off. */
  async #read(name: ObjectName, from: number, to: number): Promise<Buffer> {
    if (from >= to) return Buffer.alloc(0);
    for (let attempt = 1; ; attempt++) {
      const get = new this.#aws.GetObjectCommand({ ...name, Range: `bytes=${from}-${to - 1}` });
      const { Body } = await this.#client.send(get);
      try {
        const { buffer, byteOffset, length } = await Body!.transformToByteArray();
        if (length === to - from) return Buffer.from(buffer, byteOffset, length);
        throw new Error(`the server sent ${length} bytes instead of ${to - from}`);
      } catch (error) {
        if (attempt === ATTEMPTS) throw error;
      }
    }
  }
}

function nameOf(path: string): ObjectName {
  const [Bucket = '', ...key] = path.slice('s3://'.length).split('/');
  return { Bucket, Key: key.join('/') };
}

/** Yields parts of equal size, as some servers require, and then the rest, which may be empty. */
async function* inParts(chunks: AsyncIterable<Buffer> | Iterable<Buffer>): AsyncGenerator<Buffer> {
  let part = Buffer.allocUnsafe(PART_SIZE_BYTES);
  let filled = 0;
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length;) {
      const copied = chunk.copy(part, filled, at);
      at += copied;
      filled += copied;
      if (filled < PART_SIZE_BYTES) continue;
      yield part;
      [part, filled] = [Buffer.allocUnsafe(PART_SIZE_BYTES), 0];
    }
  yield part.subarray(0, filled);
}

async function explained<T>(action: string, path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (caught) {
    const error = caught as AwsError;
    const status = error.$metadata?.httpStatusCode;
    const cause =
      status === undefined
        ? errorText(error) || error.code
        : `${error.name} (HTTP ${status}): ${error.message}`;
    throw new MqError(
      'BACKUP_STORAGE_FAILED',
      `cannot ${action} ${path}: ${cause?.replace(/\.$/, '').split('\n')[0]}. ${remedyFor(error)}`,
    );
  }
}

function remedyFor({ name, code = '', $metadata }: AwsError): string {
  if (name === 'CredentialsProviderError')
    return 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or use an IAM role.';
  if (name === 'NoSuchBucket') return 'Create the bucket first, or correct its name.';
  if ($metadata?.httpStatusCode === 403)
    return 'Check the AWS credentials and their permissions for this bucket.';
  if (/CERT|SIGNATURE/.test(code)) return 'To trust a private CA, set NODE_EXTRA_CA_CERTS.';
  return 'Check --s3-endpoint and --s3-region. Most self-hosted servers need --s3-path-style.';
}
