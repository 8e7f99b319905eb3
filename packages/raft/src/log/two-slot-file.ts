import {
  assert,
  crc32,
  errorText,
  MqError,
  readInt64,
  writeInt64,
  type Disk,
  type DiskFile,
  type Logger,
} from '@raftmq/base';

/**
 * Two files, each holding one slot:
 *
 *   offset size field
 *        0    4 magic
 *        4    4 format version
 *        8    8 sequence number, from 1
 *       16    n payload
 *     16+n    4 CRC-32 checksum of everything above
 *
 * A save writes and fsyncs the first slot, then the second. A torn write therefore damages at most
 * one slot, and a slot that is corrupted later has an identical copy.
 */
export interface TwoSlotFormat {
  readonly names: readonly [string, string];
  readonly magic: number;
  readonly formatVersion: number;
  readonly payloadSizeBytes: number;
  /** What the slots hold, for error messages. Example: "term and vote". */
  readonly content: string;
  /** The end of the error message for missing or corrupted files: the risk and the fix. */
  readonly missingAdvice: string;
  readonly damagedAdvice: string;
}

export interface TwoSlotOptions {
  readonly disk: Disk;
  /** Created if missing. */
  readonly directory: string;
  readonly logger: Logger;
  /** If true, missing files are an error: a record has been saved before. */
  readonly mustExist: boolean;
}

const PAYLOAD_AT = 16;

interface Slot {
  readonly sequence: number;
  readonly payload: Buffer;
}

/**
 * A small record that survives power loss, a torn write and the corruption of one copy. Saves run
 * sequentially.
 */
export class TwoSlotFile {
  readonly #options: TwoSlotOptions;
  readonly #format: TwoSlotFormat;
  #files: DiskFile[] = [];
  #sequence = 0;
  /** The bytes of the last save. */
  #written: Buffer = Buffer.alloc(0);
  #saves: Promise<void> = Promise.resolve();
  #failure: MqError | null = null;

  constructor(format: TwoSlotFormat, options: TwoSlotOptions) {
    this.#format = format;
    this.#options = options;
  }

  /**
   * Reads the last saved record and repairs an outdated slot. Call once, before `save`.
   * @returns the payload, which the caller owns; null if nothing was ever saved
   * @throws MqError LOG_CORRUPTED if files exist but none is readable; VERSION_UNSUPPORTED
   */
  async load(): Promise<Buffer | null> {
    const { disk, directory } = this.#options;
    assert(this.#files.length === 0, 'slots are loaded once');
    await disk.makeDirectory(directory);
    const paths = this.#format.names.map((name) => `${directory}/${name}`);
    const present = await Promise.all(paths.map((path) => disk.exists(path)));
    if (!present.includes(true) && this.#options.mustExist) throw this.#missing();
    for (const path of paths) this.#files.push(await disk.open(path, { create: true }));
    try {
      const payload = await this.#recover(paths);
      await disk.syncDirectory(directory);
      return payload;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  async #recover(paths: readonly string[]): Promise<Buffer | null> {
    const { directory, logger, mustExist } = this.#options;
    const slots: (Slot | null)[] = [];
    for (const [i, file] of this.#files.entries()) {
      slots.push(this.#decode(paths[i]!, await file.read(0, this.#slotSizeBytes)));
    }
    const newest = newestOf(slots);
    // The first save fsyncs slot a before it writes slot b. If b is empty, that save never
    // completed, so no response depended on it.
    const neverSaved = this.#files[1]!.sizeBytes() === 0 && !mustExist;
    if (newest === null) {
      if (!neverSaved) throw this.#damaged();
      return null;
    }
    this.#sequence = newest.sequence;
    this.#written = this.#encode(newest.sequence, newest.payload);
    if (!slots.every((slot) => slot?.sequence === newest.sequence)) {
      const { content } = this.#format;
      logger.warn({ directory, content }, 'repaired an outdated or damaged slot file');
      await this.save(newest.payload);
    }
    return newest.payload;
  }

  /**
   * Resolves when both slots are durable. After a failure, all later saves reject.
   * @param payload must not be modified until the promise settles
   * @throws MqError DISK_FAILED if a write or fsync failed; the process must stop
   */
  save(payload: Buffer): Promise<void> {
    assert(this.#files.length > 0, 'slots are loaded before they are saved');
    assert(payload.length === this.#format.payloadSizeBytes, 'a payload has its fixed size');
    return this.#change(async () => {
      this.#written = this.#encode(++this.#sequence, payload);
      for (const file of this.#files) {
        await file.write([this.#written], 0);
        await file.sync();
      }
    });
  }

  /**
   * Rewrites the first slot unchanged, to update its modification time.
   * @throws the same errors as {@link save}
   */
  touch(): Promise<void> {
    return this.#change(() => this.#files[0]!.write([this.#written], 0));
  }

  /**
   * Writes each slot again that is damaged or missing.
   * @returns the number of files that were written
   * @throws the same errors as {@link save}
   */
  async repair(): Promise<number> {
    const { disk, directory, logger } = this.#options;
    let count = 0;
    await this.#change(async () => {
      for (const [i, opened] of this.#files.entries()) {
        const { path } = opened;
        const isPresent = await disk.exists(path);
        const stored = await opened.read(0, this.#written.length).catch(() => null);
        if (isPresent && stored?.equals(this.#written) === true) continue;
        const slot = (this.#files[i] = await disk.open(path, { create: true }));
        await opened.close();
        await slot.write([this.#written], 0);
        await slot.sync();
        await disk.syncDirectory(directory);
        logger.warn({ path }, 'repaired an outdated or damaged slot file');
        count++;
      }
    });
    return count;
  }

  /** Waits for pending saves and closes the files. */
  async close(): Promise<void> {
    await this.#saves;
    const files = this.#files;
    this.#files = [];
    for (const file of files) await file.close();
  }

  get #slotSizeBytes(): number {
    return PAYLOAD_AT + this.#format.payloadSizeBytes + 4;
  }

  /** Runs `write` after all earlier writes, unless one of them failed. */
  #change(write: () => Promise<void>): Promise<void> {
    const changed = this.#saves.then(() => this.#attempt(write));
    this.#saves = changed.catch(() => undefined);
    return changed;
  }

  async #attempt(write: () => Promise<void>): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    try {
      await write();
    } catch (error) {
      this.#failure = new MqError(
        'DISK_FAILED',
        `${this.#format.content} could not be saved in ${this.#options.directory}: ${errorText(error)}. The process ` +
          'must stop; check the disk, then start it again.',
        { cause: error },
      );
      throw this.#failure;
    }
  }

  #encode(sequence: number, payload: Buffer): Buffer {
    const bytes = Buffer.alloc(this.#slotSizeBytes);
    const checksumAt = bytes.length - 4;
    bytes.writeUInt32BE(this.#format.magic, 0);
    bytes.writeUInt32BE(this.#format.formatVersion, 4);
    writeInt64(bytes, sequence, 8);
    payload.copy(bytes, PAYLOAD_AT);
    bytes.writeUInt32BE(crc32(bytes.subarray(0, checksumAt)), checksumAt);
    return bytes;
  }

  #decode(path: string, bytes: Buffer): Slot | null {
    const checksumAt = this.#slotSizeBytes - 4;
    if (bytes.length < this.#slotSizeBytes || bytes.readUInt32BE(0) !== this.#format.magic)
      return null;
    if (bytes.readUInt32BE(checksumAt) !== crc32(bytes.subarray(0, checksumAt))) return null;
    if (bytes.readUInt32BE(4) !== this.#format.formatVersion) {
      throw new MqError(
        'VERSION_UNSUPPORTED',
        `${path} was written by a newer version of RaftMQ; start that version`,
      );
    }
    return { sequence: readInt64(bytes, 8), payload: bytes.subarray(PAYLOAD_AT, checksumAt) };
  }

  #missing(): MqError {
    const names = this.#format.names.join(' nor ');
    return new MqError(
      'LOG_CORRUPTED',
      `${this.#options.directory} holds neither ${names}. ${this.#format.missingAdvice}`,
    );
  }

  #damaged(): MqError {
    const names = this.#format.names.join(' and ');
    return new MqError(
      'LOG_CORRUPTED',
      `both ${names} in ${this.#options.directory} are damaged. ${this.#format.damagedAdvice}`,
    );
  }
}

function newestOf(slots: readonly (Slot | null)[]): Slot | null {
  let newest: Slot | null = null;
  for (const slot of slots) {
    if (slot !== null && (newest === null || slot.sequence > newest.sequence)) newest = slot;
  }
  return newest;
}
