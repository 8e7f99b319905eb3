import { crc32, type Disk, errorText, type Logger } from '@raftmq/base';
import { readText, writeText } from './text-files.js';

const FILE_NAME = 'retention.json';
const FORMAT_VERSION = 1;

/** The retention settings that a replica was started with. */
export interface ReplicaRetention {
  readonly nodeId: number;
  readonly retentionMs: number;
  /** 0 = no limit. */
  readonly retentionBytes: number;
  readonly diskRetention: string;
}

interface RetentionFileOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}

/** The retention settings of the other replicas (docs/internals/formats/index.md). Never rejects. */
export class RetentionFile {
  readonly #options: RetentionFileOptions;
  #savedText = encode([]);

  constructor(options: RetentionFileOptions) {
    this.#options = options;
  }

  /** @returns null if the file is damaged, or of another format version */
  async load(): Promise<ReplicaRetention[] | null> {
    const { disk, directory, logger } = this.#options;
    const path = `${directory}/${FILE_NAME}`;
    try {
      if (await disk.exists(path)) this.#savedText = await readText(disk, path);
      const { replicas } = JSON.parse(this.#savedText) as { replicas: ReplicaRetention[] };
      if (encode(replicas) !== this.#savedText) throw new Error('wrong checksum or version');
      return replicas;
    } catch (error) {
      logger.warn(
        { path, error: errorText(error) },
        'failed to read the retention of other replicas; keeping unconsumed messages until they respond',
      );
      return null;
    }
  }

  /** Writes only if the contents differ from those on disk. Calls must not overlap. */
  async save(replicas: readonly ReplicaRetention[]): Promise<void> {
    const { disk, directory, logger } = this.#options;
    const text = encode(replicas);
    try {
      if (text !== this.#savedText) await writeText(disk, directory, FILE_NAME, text);
      this.#savedText = text;
    } catch (error) {
      logger.warn(
        { directory, error: errorText(error) },
        'failed to save the retention of other replicas; will retry',
      );
    }
  }
}

function encode(replicas: readonly ReplicaRetention[]): string {
  const checksum = crc32(Buffer.from(JSON.stringify(replicas)));
  return JSON.stringify({ version: FORMAT_VERSION, checksum, replicas });
}
