import { type Disk, errorText, type Logger } from '@raftmq/base';
import { type LeaderChange, type LeaderChangeStore } from '@raftmq/raft';
import { readText, writeText } from './text-files.js';

const FILE_NAME = 'elections.json';
const FORMAT_VERSION = 1;
const NUMBERS = [
  'term',
  'leaderId',
  'previousTerm',
  'previousId',
  'electedAtMs',
  'leaderlessMs',
] as const;

interface ElectionFileOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
}

/**
 * The leader changes that a replica has seen (docs/internals/formats/elections.md). They are only
 * for operators, so a file that cannot be read or written is logged and never stops the replica.
 */
export class ElectionFile implements LeaderChangeStore {
  readonly saved: readonly LeaderChange[];
  readonly #options: ElectionFileOptions;
  #unsaved: readonly LeaderChange[] | null = null;
  #writing = Promise.resolve();

  private constructor(options: ElectionFileOptions, saved: readonly LeaderChange[]) {
    this.#options = options;
    this.saved = saved;
  }

  static async open(options: ElectionFileOptions): Promise<ElectionFile> {
    const { disk, directory, logger } = options;
    const path = `${directory}/${FILE_NAME}`;
    let saved: readonly LeaderChange[] = [];
    try {
      if (await disk.exists(path)) saved = parse(await readText(disk, path));
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, 'ignoring an unreadable election history');
    }
    return new ElectionFile(options, saved);
  }

  save(changes: readonly LeaderChange[]): void {
    if (this.#unsaved === null) this.#writing = this.#writing.then(() => this.#write());
    this.#unsaved = changes;
  }

  /** Waits for the last save. */
  close(): Promise<void> {
    return this.#writing;
  }

  async #write(): Promise<void> {
    const { disk, directory, logger } = this.#options;
    const text = JSON.stringify({ version: FORMAT_VERSION, changes: this.#unsaved });
    this.#unsaved = null;
    try {
      await writeText(disk, directory, FILE_NAME, text);
    } catch (error) {
      logger.warn({ directory, error: errorText(error) }, 'failed to save the election history');
    }
  }
}

function parse(text: string): readonly LeaderChange[] {
  const { version, changes } = JSON.parse(text) as { version: number; changes: LeaderChange[] };
  if (version !== FORMAT_VERSION) throw new Error(`format version ${version} is not supported`);
  for (const change of changes)
    if (typeof change.cause !== 'string' || !NUMBERS.every((n) => Number.isSafeInteger(change[n])))
      throw new Error('an entry is malformed');
  return changes;
}
