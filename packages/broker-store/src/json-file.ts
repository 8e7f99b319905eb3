import { writeFileSync } from 'node:fs';
import { crc32, errorText, type Disk, type Logger, replaceFileSync } from '@raftmq/base';
import { readText, writeText } from './text-files.js';

const FORMAT_VERSION = 1;

export interface JsonFileOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}

/** The name of a file, and of the fields that it has besides `version`. */
interface Layout<T> {
  readonly name: string;
  readonly valueField: string;
  /** Has the CRC-32 of the JSON text of the value. */
  readonly checksumField?: string;
  /** Throws if a value that was read is malformed. */
  readonly validate?: (value: T) => void;
}

/**
 * A small file that is replaced atomically. A replica can run without it, so a failure to read or
 * write it is logged, and never thrown.
 */
export class JsonFile<T> {
  readonly path: string;
  readonly #options: JsonFileOptions;
  readonly #layout: Layout<T>;
  #unsavedText: string | null = null;
  #writing = Promise.resolve();

  constructor(options: JsonFileOptions, layout: Layout<T>) {
    this.path = `${options.directory}/${layout.name}`;
    this.#options = options;
    this.#layout = layout;
  }

  /** @returns null if the file is missing, damaged, or of another format version */
  async load(): Promise<T | null> {
    const { disk, logger } = this.#options;
    const { path } = this;
    try {
      return (await disk.exists(path)) ? this.#decode(await readText(disk, path)) : null;
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, 'ignoring an unreadable file');
      return null;
    }
  }

  /** Resolves when this value or a later one is durable, or its write has failed. */
  save(value: T): Promise<void> {
    if (this.#unsavedText === null) this.#writing = this.#writing.then(() => this.#write());
    this.#unsavedText = this.#encode(value);
    return this.#writing;
  }

  /** For a process that exits next: writes to the real disk before it returns. */
  saveNow(value: T): void {
    const text = this.#encode(value);
    if (this.#unsavedText !== null) this.#unsavedText = text;
    try {
      writeFileSync(`${this.path}.last`, text, { mode: 0o600 });
      replaceFileSync(`${this.path}.last`, this.path);
    } catch (error) {
      this.#failed(error);
    }
  }

  /** Waits for the earlier saves. */
  flush(): Promise<void> {
    return this.#writing;
  }

  async #write(): Promise<void> {
    const { disk, directory } = this.#options;
    const text = this.#unsavedText!;
    this.#unsavedText = null;
    await writeText(disk, directory, this.#layout.name, text).catch((error: unknown) =>
      this.#failed(error),
    );
  }

  #failed(error: unknown): void {
    this.#options.logger.warn(
      { path: this.path, error: errorText(error) },
      'failed to save a file',
    );
  }

  #encode(value: T): string {
    const { valueField, checksumField } = this.#layout;
    const checksum = checksumField === undefined ? {} : { [checksumField]: checksumOf(value) };
    return JSON.stringify({ version: FORMAT_VERSION, ...checksum, [valueField]: value });
  }

  #decode(text: string): T {
    const { valueField, checksumField, validate } = this.#layout;
    const file = JSON.parse(text) as Record<string, unknown>;
    const value = file[valueField] as T;
    if (file['version'] !== FORMAT_VERSION)
      throw new Error(`format version ${String(file['version'])} is not supported`);
    if (checksumField !== undefined && file[checksumField] !== checksumOf(value))
      throw new Error('the checksum does not match');
    validate?.(value);
    return value;
  }
}

function checksumOf(value: unknown): number {
  return crc32(Buffer.from(JSON.stringify(value)));
}
