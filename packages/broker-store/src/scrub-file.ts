import { crc32, type Disk, errorText, type Logger } from '@raftmq/base';
import { readText, writeText } from './text-files.js';

const FILE_NAME = 'scrub.json';
const FORMAT_VERSION = 1;

/** One pass of the scrub over all targets. Times are Unix milliseconds. */
export interface ScrubPass {
  readonly startedAtMs: number;
  /** The rate that an operator requested; 0 for a background pass. */
  requestedBytesPerSecond: number;
  /** An estimate, made at the start. */
  readonly totalBytes: number;
  verifiedBytes: number;
  /** The name of the target in progress, and the place in it; see `Verifiable.verify`. */
  target: string;
  cursor: string;
  /** By target, the number of damaged places that the pass has found. */
  readonly damage: Record<string, number>;
  /** Whether the pass has left out a part that it could not read. */
  isIncomplete: boolean;
}

/** What the scrub remembers across restarts. */
export interface ScrubProgress {
  /** When the last complete pass ended; before the first one, when the scrub first started. */
  verifiedAtMs: number;
  current: ScrubPass | null;
  last: ScrubPass | null;
  /** Where the next background pass continues in the bucket, and what the current one may still read there. */
  remote?: { cursor: string; leftBytes: number };
}

interface ScrubFileOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}

/**
 * The progress of the scrub (docs/internals/formats/scrub.md). Without it the scrub only starts
 * again, so a file that cannot be read or written is logged and never stops the replica.
 */
export class ScrubFile {
  readonly #options: ScrubFileOptions;
  #writing = Promise.resolve();

  constructor(options: ScrubFileOptions) {
    this.#options = options;
  }

  /** @returns null if the file is missing, damaged, or of another format version */
  async load(): Promise<ScrubProgress | null> {
    const { disk, directory, logger } = this.#options;
    const path = `${directory}/${FILE_NAME}`;
    try {
      return (await disk.exists(path)) ? parse(await readText(disk, path)) : null;
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, 'ignoring unreadable scrub progress');
      return null;
    }
  }

  /** Resolves when this save and all earlier ones have ended. Never rejects. */
  save(progress: ScrubProgress): Promise<void> {
    const { disk, directory, logger } = this.#options;
    const checksum = checksumOf(progress);
    const text = JSON.stringify({ version: FORMAT_VERSION, checksum, progress });
    this.#writing = this.#writing
      .then(() => writeText(disk, directory, FILE_NAME, text))
      .catch((error: unknown) =>
        logger.warn({ directory, error: errorText(error) }, 'failed to save the scrub progress'),
      );
    return this.#writing;
  }
}

function checksumOf(progress: ScrubProgress): number {
  return crc32(Buffer.from(JSON.stringify(progress)));
}

function parse(text: string): ScrubProgress {
  const file = JSON.parse(text) as { version: number; checksum: number; progress: ScrubProgress };
  if (file.version !== FORMAT_VERSION)
    throw new Error(`format version ${file.version} is not supported`);
  if (file.checksum !== checksumOf(file.progress)) throw new Error('the checksum does not match');
  return file.progress;
}
