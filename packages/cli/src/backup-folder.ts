import { readdirSync } from 'node:fs';
import { MqError, nodeDisk } from '@raftmq/base';
import { readManifest, type BackupManifest } from '@raftmq/broker-store';
import { type ParsedOptions, UsageError } from './command.js';

/** A backup holds a folder for each broker group. */
export interface FoundBackup {
  readonly group: string;
  readonly directory: string;
  /** Null while it is incomplete. */
  readonly manifest: BackupManifest | null;
}

/** Broker groups in a backup, also incomplete ones. @throws MqError BACKUP_DAMAGED when there are none */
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
    `${folder} holds no backup: name the folder that was given to \`raftmq backup --to\``,
  );
}

function directoriesIn(folder: string): readonly { readonly name: string }[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  } catch (error) {
    throw new MqError('BACKUP_DAMAGED', `cannot read ${folder}: ${(error as Error).message}`);
  }
}

/** The backup of the group that `--broker-group` names, or the only one. @throws UsageError, MqError BACKUP_DAMAGED */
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
    throw new UsageError(`say which broker group: --broker-group, one of ${names}`);
  const { manifest, ...rest } = fitting[0]!;
  if (manifest !== null) return { ...rest, manifest };
  throw incomplete(rest.directory);
}

export function incomplete(directory: string): MqError {
  return new MqError(
    'BACKUP_DAMAGED',
    `${directory} is incomplete: \`raftmq backup\` was interrupted. Run it again with the same folder, it goes on from there`,
  );
}

const MB = 1e6;

/** `1234.5 MB`. */
export function megabytes(sizeBytes: number): string {
  return `${(sizeBytes / MB).toFixed(1)} MB`;
}

const TELL_EVERY_MS = 1_000;

/** Tells, once a second, how far something is that moves bytes. */
export class ByteProgress {
  readonly #tell: (text: string) => void;
  readonly #startedAtMs = performance.now();
  #toldAtMs = performance.now();
  #bytes = 0;

  constructor(tell: (text: string) => void) {
    this.#tell = tell;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** `12.3 MB, 45.6 MB/s`. */
  get text(): string {
    const seconds = Math.max(0.001, (performance.now() - this.#startedAtMs) / 1000);
    return `${megabytes(this.#bytes)}, ${megabytes(this.#bytes / seconds)}/s`;
  }

  /** @param share of the whole, up to 1 */
  add(sizeBytes: number, share: number): void {
    this.#bytes += sizeBytes;
    const nowMs = performance.now();
    if (nowMs - this.#toldAtMs < TELL_EVERY_MS) return;
    this.#toldAtMs = nowMs;
    this.#tell(`${Math.floor(share * 100)} %, ${this.text}`);
  }
}
