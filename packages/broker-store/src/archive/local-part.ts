import { errorText, isMqError, MqError } from '@raftmq/base';
import { type OpenFiles } from './open-files.js';
import { isDamage, isMissing, type PartReader } from './part.js';

export function unavailable(problem: string): MqError {
  return new MqError(
    'ARCHIVE_UNAVAILABLE',
    `${problem}; retry, and run "raftmq doctor" if the error persists`,
  );
}

export function isUnavailable(error: unknown): error is MqError {
  return isMqError(error) && error.code === 'ARCHIVE_UNAVAILABLE';
}

interface PartOwner {
  readonly handles: OpenFiles;
  damageFound(part: LocalPart, problem: string): void;
}

/** One copy of a part on the local disk. Its reads throw MqError ARCHIVE_UNAVAILABLE. */
export class LocalPart implements PartReader {
  readonly path: string;
  sizeBytes = 0;
  isDamaged = false;
  /** Set when the file is deleted or replaced. A failed read then proves nothing. */
  isRemoved = false;
  /** Whether the part was stored or failed a read after the scrub started on it. */
  hasChanged = false;
  readonly #owner: PartOwner;

  constructor(owner: PartOwner, path: string) {
    this.#owner = owner;
    this.path = path;
  }

  /** Opens the file by its path, and updates `sizeBytes`. */
  async reopen(): Promise<void> {
    try {
      this.sizeBytes = await this.#handles().reopen(this.path);
      if (this.isRemoved) this.#owner.handles.release(this.path);
    } catch (error) {
      if (isMissing(error)) this.sizeBytes = 0;
      throw this.#failed(error);
    }
  }

  readSync(at: number, sizeBytes: number): Buffer {
    try {
      return this.#handles().readSync(this.path, at, sizeBytes);
    } catch (error) {
      throw this.#failed(error);
    }
  }

  async read(at: number, sizeBytes: number): Promise<Buffer> {
    try {
      return await this.#handles().read(this.path, at, sizeBytes);
    } catch (error) {
      throw this.#failed(error);
    }
  }

  damaged(problem: string): Error {
    this.hasChanged = true;
    if (!this.isDamaged && !this.isRemoved) {
      this.isDamaged = true;
      this.#owner.damageFound(this, problem);
    }
    return unavailable(`archive file ${this.path} is damaged: ${problem}`);
  }

  #handles(): OpenFiles {
    if (this.isRemoved) throw new Error('the file was replaced');
    return this.#owner.handles;
  }

  #failed(error: unknown): Error {
    if (isDamage(error)) return this.damaged(errorText(error));
    return unavailable(`cannot read archive file ${this.path}: ${errorText(error)}`);
  }
}
