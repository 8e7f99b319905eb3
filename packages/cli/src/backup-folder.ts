import { MqError, nodeDisk } from '@raftmq/base';
import {
  type BackupManifest,
  type BackupStore,
  diskBackupStore,
  type Generation,
  isS3Endpoint,
  listGenerations,
  S3Store,
} from '@raftmq/broker-store';
import { type OptionTable, type ParsedOptions, UsageError } from './command.js';

export const S3_LOCATION = /^s3:\/\/[\w.-]+(\/[^/]+)*$/;
const S3_HEADING = 'S3 options:';

/** For a location in S3-compatible storage. */
export const S3_OPTIONS: OptionTable = {
  's3-endpoint': {
    value: 'URL',
    doc: 'the address of an S3-compatible server; default: Amazon S3',
    env: ['RAFTMQ_S3_ENDPOINT'],
    heading: S3_HEADING,
  },
  's3-region': {
    value: 'REGION',
    doc: 'the region; default: that of the AWS configuration, or us-east-1',
    env: ['RAFTMQ_S3_REGION'],
    heading: S3_HEADING,
  },
  's3-path-style': {
    doc: 'put the bucket into the path instead of the host name',
    env: ['RAFTMQ_S3_PATH_STYLE'],
    heading: S3_HEADING,
  },
};

/** For commands that read backups. */
export const FROM_OPTIONS: OptionTable = {
  from: { value: 'LOCATION', doc: 'the backup directory, or s3://BUCKET/PREFIX' },
  ...S3_OPTIONS,
};

/** For commands that read one generation. */
export const GENERATION_OPTION: OptionTable = {
  generation: { value: 'ID', doc: 'a generation from "raftmq backup list"; default: the newest' },
};

/** A directory or an S3 prefix, with one subdirectory per broker group. */
export interface BackupLocation {
  readonly store: BackupStore;
  readonly folder: string;
}

/** @throws UsageError if the value of `flag` or an S3 option is invalid */
export async function locationOf(options: ParsedOptions, flag: string): Promise<BackupLocation> {
  return (await locationsOf(options, flag, [options.required(flag)]))[0]!;
}

/** Like {@link locationOf}, for the values of a flag that can be repeated. */
export async function locationsOf(
  options: ParsedOptions,
  flag: string,
  values: readonly string[],
): Promise<BackupLocation[]> {
  const folders = values.map((value) => value.replace(/(?<=[^/:])\/+$/, ''));
  const urls = folders.filter((folder) => /^\w+:\//.test(folder));
  const unused = Object.keys(S3_OPTIONS).find((name) => options.isFlag(name));
  if (urls.length === 0 && unused !== undefined)
    throw new UsageError(
      `--${unused} needs --${flag} s3://BUCKET/PREFIX; ${folders[0]} is a directory`,
    );
  if (!urls.every((url) => S3_LOCATION.test(url)))
    throw new UsageError(`--${flag} must be a directory or s3://BUCKET/PREFIX`);
  const s3 = urls.length > 0 ? await openS3(options) : null;
  return folders.map((folder) => ({
    store: urls.includes(folder) ? s3! : diskBackupStore(nodeDisk),
    folder,
  }));
}

function openS3(options: ParsedOptions): Promise<S3Store> {
  const endpoint = options.text('s3-endpoint');
  if (!isS3Endpoint(endpoint))
    throw new UsageError('--s3-endpoint must be a URL, such as https://s3.example.com:9000');
  const region = options.text('s3-region');
  const pathStyle = options.flag('s3-path-style');
  return S3Store.create({ endpoint, region, pathStyle });
}

/** The backups of one broker group: a subdirectory of the location. */
export interface FoundBackup {
  readonly group: string;
  readonly directory: string;
  /** Oldest first; empty until the first backup is complete. */
  readonly generations: readonly Generation[];
}

/**
 * Lists the broker groups in a location, including those without a complete backup.
 *
 * @throws MqError BACKUP_DAMAGED if there are none
 */
export async function findBackups({
  store,
  folder,
}: BackupLocation): Promise<readonly FoundBackup[]> {
  const found: FoundBackup[] = [];
  for (const group of await store.list(folder)) {
    // The root of a volume has this directory, which only root can read.
    if (group === 'lost+found') continue;
    const directory = `${folder}/${group}`;
    const names = await store.list(directory);
    if (names.some((name) => /^(manifest.*\.json|commitlog|state-.*)$/.test(name)))
      found.push({ group, directory, generations: await listGenerations(store, directory) });
  }
  if (found.length > 0) return found;
  throw new MqError(
    'BACKUP_DAMAGED',
    `${folder} holds no backup: name the location that was given to \`raftmq backup --to\``,
  );
}

/**
 * Returns the generation that `--generation` names, or the newest. It never falls back to an older
 * generation.
 *
 * @throws MqError BACKUP_DAMAGED if it is damaged or incomplete, BAD_REQUEST if it does not exist
 */
export function chosenGeneration(
  { directory, generations }: FoundBackup,
  options: ParsedOptions,
): BackupManifest {
  if (generations.length === 0) throw incomplete(directory);
  const wanted = options.text('generation');
  const chosen = generations.findLast(({ id }) => wanted === '' || id === wanted);
  if (chosen === undefined)
    throw new MqError(
      'BAD_REQUEST',
      `${directory} has no generation "${wanted}"; the newest is ${generations.at(-1)!.id}, and "raftmq backup list" shows the others`,
    );
  if (chosen.error !== null) throw chosen.error;
  return chosen.manifest;
}

/**
 * Returns the backups of the broker group that `--broker-group` names, or of the only one.
 *
 * @throws UsageError if that is not exactly one
 */
export async function chosenBackup(
  location: BackupLocation,
  options: ParsedOptions,
): Promise<FoundBackup> {
  const all = await findBackups(location);
  const name = options.text('broker-group');
  const fitting = all.filter(({ group }) => name === '' || group === name);
  const names = all.map(({ group }) => group).join(', ');
  if (fitting.length === 0)
    throw new UsageError(
      `${location.folder} has no backup of broker group "${name}"; it has ${names}`,
    );
  if (fitting.length > 1)
    throw new UsageError(`select a broker group with --broker-group, one of ${names}`);
  return fitting[0]!;
}

/**
 * With `--generation`, leaves out the broker groups that were not backed up in that run, unless
 * that is true of all.
 */
export function withGeneration(
  backups: readonly FoundBackup[],
  options: ParsedOptions,
): readonly FoundBackup[] {
  const wanted = options.text('generation');
  const fitting = backups.filter(({ generations }) => generations.some(({ id }) => id === wanted));
  return fitting.length > 0 ? fitting : backups;
}

export function incomplete(directory: string): MqError {
  return new MqError(
    'BACKUP_DAMAGED',
    `${directory} is incomplete: \`raftmq backup\` was interrupted. Run it again with the same location to resume`,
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

  /** @param fraction how much is complete, from 0 to 1; null if it is unknown */
  add(sizeBytes: number, fraction: number | null): void {
    this.#bytes += sizeBytes;
    const nowMs = performance.now();
    if (nowMs - this.#reportedAtMs < REPORT_INTERVAL_MS) return;
    this.#reportedAtMs = nowMs;
    this.#report(fraction === null ? this.text : `${Math.floor(fraction * 100)} %, ${this.text}`);
  }
}
