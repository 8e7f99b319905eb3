import { type ArchiveBucket } from '../archive/ports.js';
import { s3OptionsFromEnvironment } from './config.js';
import { S3Store, type S3Profile } from './s3-store.js';

const BROKER_PROFILE: S3Profile = {
  // The minimum of S3.
  partSizeBytes: 5 * 1024 ** 2,
  attempts: 2,
  idleTimeoutMs: 15_000,
  addressRemedy:
    'Check the server, RAFTMQ_S3_ENDPOINT and RAFTMQ_S3_REGION. Most self-hosted servers need RAFTMQ_S3_PATH_STYLE=true.',
};

/** The object store that the environment names. The first call loads the AWS client. */
export class S3Bucket implements ArchiveBucket {
  #store: Promise<S3Store> | null = null;

  /** Sends no request to the store. Rejects with MqError CONFIG_INVALID. */
  async load(): Promise<S3Store> {
    return (this.#store ??= S3Store.create(s3OptionsFromEnvironment(), BROKER_PROFILE));
  }

  async write(path: string, chunks: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void> {
    return (await this.load()).write(path, chunks, signal);
  }

  async read(
    path: string,
    at: number,
    sizeBytes: number,
    signal: AbortSignal,
  ): Promise<Buffer | null> {
    return (await this.load()).read(path, at, sizeBytes, signal);
  }

  async remove(path: string, signal: AbortSignal): Promise<void> {
    const store = await this.load();
    await store.discardUploadsOf(path, signal);
    await store.remove(path, signal);
  }

  async checkAccess(path: string, signal: AbortSignal): Promise<void> {
    await (await this.load()).write(path, [Buffer.from('RaftMQ')], signal);
    if ((await this.read(path, 1, 1, signal)) === null)
      throw new Error(`${path} is missing directly after it was written`);
    await this.remove(path, signal);
  }

  close(): void {
    this.#store?.then((store) => store.close()).catch(() => undefined);
  }
}
