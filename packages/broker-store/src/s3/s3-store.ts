/*
 * S3-compatible storage, for backups and for the archive
 * (`docs/internals/adr/0052-backup-generations-and-s3.md`).
 *
 * Invariant: only `S3Store.create` loads the AWS client.
 */
import { createHash } from 'node:crypto';
import { errorText, MqError } from '@raftmq/base';
import { type BackupFile, type BackupStore } from '../backup/backup-store.js';
import type * as Aws from './aws-client.js';
import { type S3Options } from './config.js';

const CONNECT_TIMEOUT_MS = 10_000;
/** The name of the error for an object that ends within the requested range. */
const TOO_SHORT = 'ObjectTooShort';
const FALLBACK_REGION = 'us-east-1';

/** What differs between a command and a broker. */
export interface S3Profile {
  /** S3 takes at most 10,000 parts for an object. Two parts are in memory. */
  readonly partSizeBytes: number;
  readonly attempts: number;
  readonly idleTimeoutMs: number;
  /** What to do about an error without a known cause. */
  readonly addressRemedy: string;
}

const COMMAND_PROFILE: S3Profile = {
  partSizeBytes: 16 * 1024 ** 2,
  attempts: 5,
  idleTimeoutMs: 60_000,
  addressRemedy:
    'Check --s3-endpoint and --s3-region. Most self-hosted servers need --s3-path-style.',
};

/** The SHA-256 of each part, for the signature of its request. */
const payloadHashes = new WeakMap<Buffer, string>();

type Chunks = AsyncIterable<Buffer> | Iterable<Buffer>;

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
  readonly #profile: S3Profile;

  private constructor(aws: typeof Aws, client: Aws.S3Client, profile: S3Profile) {
    this.#profile = profile;
    this.#aws = aws;
    this.#client = client;
  }

  /** Credentials come from the AWS client's standard chain. */
  static async create(
    { endpoint, region, pathStyle }: S3Options,
    profile = COMMAND_PROFILE,
  ): Promise<S3Store> {
    const aws = loadAwsClient();
    const client = new aws.S3Client({
      ...(endpoint === '' ? {} : { endpoint }),
      region: region || (await new aws.S3Client().config.region().catch(() => FALLBACK_REGION)),
      forcePathStyle: pathStyle,
      followRegionRedirects: true,
      maxAttempts: profile.attempts,
      // Many compatible servers lack the newer checksums, so uploads carry Content-MD5.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      requestHandler: {
        connectionTimeout: CONNECT_TIMEOUT_MS,
        socketTimeout: profile.idleTimeoutMs,
      },
    });
    client.middlewareStack.add(
      (next) => (args) => {
        const { body, headers } = args.request as { body: Buffer; headers: Record<string, string> };
        const hash = payloadHashes.get(body);
        if (hash !== undefined) headers['x-amz-content-sha256'] = hash;
        return next(args);
      },
      { step: 'build' },
    );
    return new S3Store(aws, client, profile);
  }

  list(directory: string): Promise<readonly string[]> {
    const { Bucket, Key: Prefix } = nameOf(`${directory}/`);
    return this.#explained('list', directory, async () => {
      const keys = [];
      for await (const { Contents = [], CommonPrefixes = [] } of this.#aws.paginateListObjectsV2(
        { client: this.#client },
        { Bucket, Prefix, Delimiter: '/' },
      ))
        keys.push(...Contents.map(({ Key }) => Key!), ...CommonPrefixes.map((one) => one.Prefix!));
      const names = keys.map((key) => key.slice(Prefix.length).replace(/\/$/, ''));
      return [...new Set(names)].filter(isFileName).sort();
    });
  }

  async open(path: string): Promise<BackupFile | null> {
    const head = await this.#explained('read', path, () =>
      this.#client.send(new this.#aws.HeadObjectCommand(nameOf(path))).catch((error: AwsError) => {
        if (error.$metadata?.httpStatusCode === 404) return null;
        throw error;
      }),
    );
    if (head === null) return null;
    const sizeBytes = head.ContentLength ?? NaN;
    if (!Number.isSafeInteger(sizeBytes) || sizeBytes < 0)
      throw new MqError(
        'BACKUP_STORAGE_FAILED',
        `cannot read ${path}: the server did not report its size. ${this.#profile.addressRemedy}`,
      );
    return {
      path,
      sizeBytes: () => sizeBytes,
      read: (position, lengthBytes) =>
        this.#explained('read', path, () =>
          this.#read(nameOf(path), position, Math.min(sizeBytes, position + lengthBytes)),
        ),
      close: () => Promise.resolve(),
    };
  }

  /** Exactly this range; null if the object does not exist, or is too short. */
  read(path: string, at: number, sizeBytes: number, signal?: AbortSignal): Promise<Buffer | null> {
    return this.#explained('read', path, () =>
      this.#read(nameOf(path), at, at + sizeBytes, signal).catch((error: AwsError) => {
        if (error.name === TOO_SHORT) return null;
        if (error.name === 'NoSuchKey' || error.$metadata?.httpStatusCode === 416) return null;
        throw error;
      }),
    );
  }

  async write(path: string, chunks: Chunks, signal?: AbortSignal): Promise<void> {
    const { partSizeBytes } = this.#profile;
    const options = abortedBy(signal);
    const aws = this.#aws;
    const client = this.#client;
    const name = nameOf(path);
    const writing = <T>(request: Promise<T>): Promise<T> =>
      this.#explained('write', path, () => request);
    const Parts: { PartNumber: number; ETag: string | undefined }[] = [];
    let UploadId: string | undefined;
    let uploaded = Promise.resolve();
    try {
      for await (const { Body, ContentMD5 } of inParts(chunks, partSizeBytes)) {
        const body = { ...name, Body, ContentMD5 };
        if (UploadId === undefined && Body.length < partSizeBytes) {
          await writing(client.send(new aws.PutObjectCommand(body), options));
          return;
        }
        UploadId ??= (
          await writing(client.send(new aws.CreateMultipartUploadCommand(name), options))
        ).UploadId;
        await uploaded;
        if (Body.length === 0) break;
        const PartNumber = Parts.length + 1;
        // The next part is read while this part is uploaded.
        uploaded = writing(
          client.send(new aws.UploadPartCommand({ ...body, UploadId, PartNumber }), options),
        ).then(({ ETag }) => void Parts.push({ PartNumber, ETag }));
        uploaded.catch(() => undefined);
      }
      await uploaded;
      const complete = { ...name, UploadId, MultipartUpload: { Parts } };
      await writing(client.send(new aws.CompleteMultipartUploadCommand(complete), options));
    } catch (error) {
      await Promise.allSettled([uploaded]);
      // If this fails too, `discardUploads` frees the parts later.
      if (UploadId !== undefined) await this.#abort(name, UploadId, signal).catch(() => undefined);
      throw error;
    }
  }

  async remove(path: string, signal?: AbortSignal): Promise<void> {
    await this.#explained('delete', path, () =>
      this.#client
        .send(new this.#aws.DeleteObjectCommand(nameOf(path)), abortedBy(signal))
        .catch(unless('NoSuchKey')),
    );
  }

  /** Looks at up to 1,000 uploads; later runs find the rest. */
  discardUploads(directory: string, isAbandoned: (path: string) => boolean): Promise<void> {
    const { Bucket, Key: Prefix } = nameOf(`${directory}/`);
    return this.#explained('abort the interrupted uploads in', directory, async () => {
      let uploads = await this.#uploads({ Bucket, Key: Prefix });
      // MinIO takes a prefix for an exact key. Elsewhere, a policy may deny the whole bucket.
      if (uploads.length === 0) uploads = await this.#uploads({ Bucket, Key: '' }).catch(() => []);
      for (const { Key = '', UploadId } of uploads)
        if (Key.startsWith(Prefix) && isAbandoned(Key))
          await this.#abort({ Bucket, Key }, UploadId);
    });
  }

  /** Frees the parts of the interrupted writes of one object. */
  discardUploadsOf(path: string, signal?: AbortSignal): Promise<void> {
    const name = nameOf(path);
    return this.#explained('abort the interrupted uploads of', path, async () => {
      for (const { Key, UploadId } of await this.#uploads(name, signal))
        if (Key === name.Key) await this.#abort(name, UploadId, signal);
    });
  }

  close(): void {
    this.#client.destroy();
  }

  async #uploads({ Bucket, Key: Prefix }: ObjectName, signal?: AbortSignal) {
    const list = new this.#aws.ListMultipartUploadsCommand({ Bucket, Prefix });
    // rclone responds with this error until the bucket has had an upload.
    const listed = await this.#client.send(list, abortedBy(signal)).catch(unless('NoSuchUpload'));
    return listed?.Uploads ?? [];
  }

  async #abort(
    name: ObjectName,
    UploadId: string | undefined,
    signal?: AbortSignal,
  ): Promise<void> {
    const abort = new this.#aws.AbortMultipartUploadCommand({ ...name, UploadId });
    await this.#client.send(abort, abortedBy(signal)).catch(unless('NoSuchUpload'));
  }

  async #explained<T>(action: string, path: string, work: () => Promise<T>): Promise<T> {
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
        `cannot ${action} ${path}: ${cause?.replace(/\.$/, '').split('\n')[0]}. ${remedyFor(error) ?? this.#profile.addressRemedy}`,
      );
    }
  }

  /** The AWS client repeats a failed request, but not a download that breaks off. */
  async #read(name: ObjectName, from: number, to: number, signal?: AbortSignal): Promise<Buffer> {
    if (from >= to) return Buffer.alloc(0);
    for (let attempt = 1; ; attempt++) {
      const get = new this.#aws.GetObjectCommand({ ...name, Range: `bytes=${from}-${to - 1}` });
      const { Body, ContentRange } = await this.#client.send(get, abortedBy(signal));
      try {
        const bytes = await readUpTo(Body as AsyncIterable<Buffer>, to - from);
        const { length } = bytes;
        if (length === to - from) return bytes;
        const error = new Error(`the server sent ${length} bytes instead of ${to - from}`);
        if (ContentRange?.endsWith(`/${from + length}`) && from + length < to)
          error.name = TOO_SHORT;
        throw error;
      } catch (error) {
        if (attempt === this.#profile.attempts) throw error;
      }
    }
  }
}

/** A key can be any text, and callers append the name to a path. */
function isFileName(name: string): boolean {
  return /^(?!\.\.?$)[^/]+$/.test(name);
}

/** Ends the download if the server sends more than was asked for. */
async function readUpTo(body: AsyncIterable<Buffer>, sizeBytesMax: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  for await (const chunk of body) {
    sizeBytes += chunk.length;
    if (sizeBytes > sizeBytesMax)
      throw new Error(`the server sent more than the ${sizeBytesMax} bytes of the range`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, sizeBytes);
}

function loadAwsClient(): typeof Aws {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- loaded on demand
    return require('./aws-client.js') as typeof Aws;
  } catch (error) {
    if ((error as AwsError).code !== 'MODULE_NOT_FOUND') throw error;
    throw new MqError(
      'CONFIG_INVALID',
      'an embedded broker needs a package for S3: run "npm install @aws-sdk/client-s3"',
    );
  }
}

function abortedBy(abortSignal: AbortSignal | undefined): { abortSignal?: AbortSignal } {
  return abortSignal === undefined ? {} : { abortSignal };
}

/** Returns a handler that throws its error again, unless the error has this name. */
function unless(name: string): (error: AwsError) => undefined {
  return (error) => {
    if (error.name !== name) throw error;
  };
}

function nameOf(path: string): ObjectName {
  const [Bucket = '', ...key] = path.slice('s3://'.length).split('/');
  return { Bucket, Key: key.join('/') };
}

/** Yields parts of equal size, as some servers require, and then the rest, which may be empty. */
async function* inParts(
  chunks: Chunks,
  sizeBytes: number,
): AsyncGenerator<{ Body: Buffer; ContentMD5: string }> {
  let part = new Part(sizeBytes);
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length;) {
      at += part.append(chunk.subarray(at));
      if (part.filledBytes < sizeBytes) continue;
      yield part.finish();
      part = new Part(sizeBytes);
    }
  yield part.finish();
}

/** The body of one request. It is hashed as it grows, so that no turn hashes all of it. */
class Part {
  filledBytes = 0;
  readonly #bytes: Buffer;
  readonly #md5 = createHash('md5');
  readonly #sha256 = createHash('sha256');

  constructor(sizeBytes: number) {
    this.#bytes = Buffer.allocUnsafe(sizeBytes);
  }

  /** @returns the number of bytes that fit */
  append(chunk: Buffer): number {
    const copied = chunk.copy(this.#bytes, this.filledBytes);
    for (const hash of [this.#md5, this.#sha256]) hash.update(chunk.subarray(0, copied));
    this.filledBytes += copied;
    return copied;
  }

  finish(): { Body: Buffer; ContentMD5: string } {
    const Body = this.#bytes.subarray(0, this.filledBytes);
    payloadHashes.set(Body, this.#sha256.digest('hex'));
    return { Body, ContentMD5: this.#md5.digest('base64') };
  }
}

function remedyFor({ name, code = '', $metadata }: AwsError): string | null {
  if (name === 'CredentialsProviderError')
    return 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or use an IAM role.';
  if (name === 'NoSuchBucket') return 'Create the bucket first, or correct its name.';
  if ($metadata?.httpStatusCode === 403)
    return 'Check the AWS credentials and their permissions for this bucket.';
  if (/CERT|SIGNATURE/.test(code)) return 'To trust a private CA, set NODE_EXTRA_CA_CERTS.';
  return null;
}
