import { readdirSync } from 'node:fs';
import { MqError, nodeDisk } from '@raftmq/base';
import { readManifest, type BackupManifest } from '@raftmq/broker-store';
import { type ParsedOptions, UsageError } from './command.js';

/** The backup of one broker group: a subdirectory of the backup directory. */
export interface FoundBackup {
  readonly group: string;
  readonly directory: string;
  /** Null while it is incomplete. */
  readonly manifest: BackupManifest | null;
}

/**
 * Lists the broker groups in a backup directory, including incomplete ones.
 *
 * @throws MqError BACKUP_DAMAGED if there are none
 */
export async function findBackups(folder: string): Promise<readonly FoundBackup[]> {
  const found: FoundBackup[] = [];
  for (const { name } of directoriesIn(folder)) {
    const directory = `${folder}/${name}`;
    const names = await nodeDisk.list(directory);
    if (!names.some((one) => one === 'manifest.json' || /^(commitlog|state-.*)$/.test(one)))
      continue;
    found.push({ group: name, directory, manifest: await readManifest(nodeDisk, directory) });
  }
  if (found.length > 0) return found;
  throw new MqError(
    'BACKUP_DAMAGED',
    `${folder} holds no backup: name the directory that was given to \`raftmq backup --to\``,
  );
}

function directoriesIn(folder: string): readonly { readonly name: string }[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  } catch (error) {
    throw new MqError('BACKUP_DAMAGED', `cannot read ${folder}: ${(error as Error).message}`);
  }
}

/**
 * Returns the backup that `--broker-group` names, or the only one.
 *
 * @throws UsageError if that is not exactly one
 * @throws MqError BACKUP_DAMAGED if it is incomplete
 */
export async function chosenBackup(
  folder: string,
  options: ParsedOptions,
): Promise<FoundBackup & { readonly manifest: BackupManifest }> {
  const all = await findBackups(folder);
  const name = options.text('broker-group');
  const fitting = all.filter(({ group }) => name === '' || group === name);
  const names = all.map(({ group }) => group).join(', ');
  if (fitting.length === 0)
    throw new UsageError(`${folder} has no backup of broker group "${name}"; it has ${names}`);
  if (fitting.length > 1)
    throw new UsageError(`select a broker group with --broker-group, one of ${names}`);
  const { manifest, ...rest } = fitting[0]!;
  if (manifest !== null) return { ...rest, manifest };
  throw incomplete(rest.directory);
}

export function incomplete(directory: string): MqError {
  return new MqError(
    'BACKUP_DAMAGED',
    `${directory} is incomplete: \`raftmq backup\` was interrupted. Run it again with the same directory to resume`,
  );
}

const MB = 1e6;

/** `1234.5 MB`. */
export function megabytes(sizeBytes: number): string {
  return `${(sizeBytes / MB).toFixed(1)} MB`;
}

const REPORT_INTERVAL_MS = 1_000;

/** Reports the progress and throughput of a transfer once per second. */
export class ByteProgress {
  readonly #report: (text: string) => void;
  readonly #startedAtMs = performance.now();
  #reportedAtMs = performance.now();
  #bytes = 0;

  constructor(report: (text: string) => void) {
    this.#report = report;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** `12.3 MB, 45.6 MB/s`. */
  get text(): string {
    const seconds = Math.max(0.001, (performance.now() - this.#startedAtMs) / 1000);
    return `${megabytes(this.#bytes)}, ${megabytes(this.#bytes / seconds)}/s`;
  }

  /** @param share the completed fraction, from 0 to 1 */
  add(sizeBytes: number, share: number): void {
    this.#bytes += sizeBytes;
    const nowMs = performance.now();
    if (nowMs - this.#reportedAtMs < REPORT_INTERVAL_MS) return;
    this.#reportedAtMs = nowMs;
    this.#report(`${Math.floor(share * 100)} %, ${this.text}`);
  }
}
