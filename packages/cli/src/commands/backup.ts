import { setTimeout as pause } from 'node:timers/promises';
import { errorText, isMqError, MqError, systemClock, VERSION } from '@raftmq/base';
import {
  archiveBytesOf,
  backupBytesOf,
  checkBackup,
  expireGenerations,
  generationAt,
  takeBackup,
  type BackupManifest,
} from '@raftmq/broker-store';
import { type AdminClient, type BrokerGroupInfo } from '@raftmq/client';
import { BROKER_NAME_PATTERN } from '@raftmq/protocol';
import {
  type BackupLocation,
  ByteProgress,
  chosenGeneration,
  findBackups,
  FROM_OPTIONS,
  GENERATION_OPTION,
  incomplete,
  locationOf,
  megabytes,
  S3_OPTIONS,
} from '../backup-folder.js';
import { type Command, JSON_OPTION, printJson, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { counted, table, type Output } from '../output.js';
import { durationMsOf } from '../times.js';

const RATE_MAX_MB = 100_000;
const BYTES_PER_MB = 1e6;
const KEEP_MAX = 100_000;
/** After these errors, another replica may succeed. */
const REPLICA_FAILURES = ['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'];

/** What all broker groups of one `raftmq backup` share. */
interface Run extends BackupLocation {
  readonly generation: string;
  readonly isFull: boolean;
  readonly bytesPerSecond: number;
  readonly output: Output;
}

/** `raftmq backup`. */
export const backupCommand: Command = {
  positionals: [],
  options: {
    to: {
      value: 'LOCATION',
      doc: 'a directory, which is created if needed, or s3://BUCKET/PREFIX',
    },
    keep: { value: 'N', doc: 'keep the newest N generations', default: '7' },
    'keep-for': {
      value: 'DURATION',
      doc: 'also keep all generations younger than this, such as 30d',
    },
    full: { doc: 'copy everything, and share no file with earlier generations' },
    'broker-group': { value: 'NAME', doc: 'back up only this broker group' },
    rate: { value: 'MB', doc: 'maximum read rate in megabytes per second' },
    ...S3_OPTIONS,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The backup contains the messages, topics and consumer offsets acknowledged before the command started. It is read from a follower if one is available.',
    'Each run adds a generation, and copies only the archive files and the part of the log that the location lacks. Old generations are deleted only after the new generation is complete.',
    'S3 credentials come from the standard AWS sources, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile, or an IAM role.',
  ],
  run: async ({ options, output }) => {
    const rate = options.has('rate') ? options.integer('rate', 1, RATE_MAX_MB) : Infinity;
    const keep = options.integer('keep', 1, KEEP_MAX);
    const keepForMs = options.has('keep-for') ? durationMsOf(options.text('keep-for')) : 0;
    if (keepForMs === null)
      throw new UsageError(
        `--keep-for is "${options.text('keep-for')}"; it must have a unit, such as 30d`,
      );
    const generation = generationAt(Date.now());
    const run: Run = {
      ...(await locationOf(options, 'to')),
      generation,
      isFull: options.flag('full'),
      bytesPerSecond: rate * BYTES_PER_MB,
      output,
    };
    const taken: BackupManifest[] = [];
    const deleted: { readonly group: string; readonly generation: string }[] = [];
    const failures: { readonly group: string; readonly error: string }[] = [];
    await withAdmin(options, async (admin) => {
      for (const info of await chosenGroups(admin, options.text('broker-group'))) {
        const group = info.name;
        let stage = '';
        try {
          taken.push(await backUp(admin, info, run));
          stage = 'the backup is complete, but the cleanup failed: ';
          const directory = `${run.folder}/${group}`;
          const ids = await expireGenerations(
            run.store,
            directory,
            { keep, keepForMs },
            Date.now(),
          );
          deleted.push(...ids.map((id) => ({ group, generation: id })));
          if (ids.length > 0)
            output.note(`${group}: deleted ${counted(ids.length, 'old generation')}`);
        } catch (error) {
          failures.push({ group, error: stage + errorText(error) });
          output.note(`${group}: ${failures.at(-1)!.error}`);
        }
      }
    });
    if (options.flag('json'))
      printJson(output, { generation, backups: taken.map(summaryOf), deleted, failures });
    else if (taken.length > 0)
      for (const line of manifestTable(taken.map(summaryOf))) output.data(line);
    return failures.length === 0 ? 0 : 1;
  },
};

/** Includes broker groups that are down, because a backup without them is incomplete. */
async function chosenGroups(admin: AdminClient, name: string): Promise<readonly BrokerGroupInfo[]> {
  const groups = await admin.brokerGroups.list();
  const chosen = groups.filter((group) => name === '' || group.name === name);
  if (chosen.length > 0) return chosen;
  const names = groups.map((group) => group.name).join(', ');
  throw new MqError('BAD_REQUEST', `there is no broker group "${name}"; the cluster has ${names}`);
}

async function backUp(
  admin: AdminClient,
  { cluster, name: group, replicas }: BrokerGroupInfo,
  { store, folder, generation, isFull, bytesPerSecond, output }: Run,
): Promise<BackupManifest> {
  // The name comes from the server, and becomes a directory name.
  if (!BROKER_NAME_PATTERN.test(group))
    throw new MqError(
      'BAD_REQUEST',
      `the server reported the invalid broker group name ${JSON.stringify(group)}; check that --endpoints or --namesrv is the address of your cluster`,
    );
  const status = (await admin.cluster.raftStatus({ digest: false })).find(
    (one) => one.group === group,
  );
  const up =
    status?.replicas.filter((replica) => replica.up && replica.refusal === undefined) ?? [];
  // A replica that is recovering or installing a snapshot may lack committed entries.
  const whole = up.filter(
    ({ recovery, installedBytes }) => (recovery ?? installedBytes) === undefined,
  );
  const followersFirst = [...whole].sort(
    (a, b) =>
      Number(a.role === 'leader') - Number(b.role === 'leader') || b.appliedIndex - a.appliedIndex,
  );
  const committedIndex = Math.max(0, ...whole.map((replica) => replica.commitIndex));
  let failure: unknown = new MqError(
    'HA_NOT_AVAILABLE',
    status?.replicas.find(({ refusal }) => refusal !== undefined)?.refusal ??
      `no replica of ${group} is up`,
  );
  for (const { id, role } of followersFirst) {
    const address = replicas.find(({ nodeId }) => nodeId === id)?.grpcAddress ?? '';
    if (address === '') continue;
    output.note(`${group}: reading from replica ${id} (${role}) at ${address}`);
    const progress = new ByteProgress((text) => output.note(`${group}: ${text}`));
    try {
      const manifest = await takeBackup({
        store,
        directory: `${folder}/${group}`,
        clock: systemClock,
        isFull,
        from: throttledSource(admin, address, bytesPerSecond),
        about: { generation, cluster, group, nodeId: id, raftmqVersion: VERSION },
        committedIndex,
        progress: (bytes, fraction) => progress.add(bytes, fraction),
      });
      output.note(`${group}: complete through entry ${manifest.index}; copied ${progress.text}`);
      return manifest;
    } catch (error) {
      failure = error;
      if (!isMqError(error) || !REPLICA_FAILURES.includes(error.code)) break;
      output.note(`${group}: ${errorText(error)}`);
    }
  }
  throw failure;
}

/** Rate-limits the reads from a replica. */
function throttledSource(
  { replicas }: AdminClient,
  address: string,
  bytesPerSecond: number,
): Parameters<typeof takeBackup>[0]['from'] {
  const startedAtMs = performance.now();
  let bytes = 0;
  const throttled = async (read: () => Promise<Buffer | null>): Promise<Buffer | null> => {
    const waitMs = startedAtMs + (bytes / bytesPerSecond) * 1000 - performance.now();
    if (waitMs > 0) await pause(waitMs);
    const chunk = await read();
    bytes += chunk?.length ?? 0;
    return chunk;
  };
  return {
    state: (throughIndex) => replicas.readSnapshot({ address, throughIndex }),
    entries: (afterIndex, afterTerm, throughIndex) =>
      throttled(() => replicas.readLog({ address, afterIndex, afterTerm, throughIndex })),
    archived: (name, part, offsetBytes) =>
      throttled(() => replicas.readArchive({ address, name, part, offsetBytes })),
  };
}

/** `raftmq backup list`. */
export const backupListCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTIONS, ...JSON_OPTION },
  run: async ({ options, output }) => {
    const found = await findBackups(await locationOf(options, 'from'));
    const backups = found.flatMap(({ group, directory, generations }) =>
      (generations.length > 0
        ? generations.toReversed()
        : [{ manifest: null, error: incomplete(directory) }]
      ).map(({ manifest, error }) => ({
        group,
        directory,
        manifest: manifest && summaryOf(manifest),
        error: error?.message ?? null,
      })),
    );
    if (options.flag('json')) return printJson(output, { backups });
    for (const line of manifestTable(backups.flatMap(({ manifest }) => manifest ?? [])))
      output.data(line);
    for (const { error } of backups) if (error !== null) output.note(error);
    return 0;
  },
};

/** `raftmq backup verify`. */
export const backupVerifyCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTIONS, ...GENERATION_OPTION, ...JSON_OPTION },
  run: async ({ options, output }) => {
    const location = await locationOf(options, 'from');
    const backups = await findBackups(location);
    const outcomes: { readonly group: string; readonly error: string | null }[] = [];
    for (const backup of backups) {
      const { group, directory } = backup;
      const progress = new ByteProgress((text) => output.note(`${group}: ${text}`));
      try {
        const manifest = chosenGeneration(backup, options);
        output.note(`${group}: checking generation ${manifest.generation}`);
        const allBytes = backupBytesOf(manifest);
        await checkBackup(location.store, directory, manifest, (bytes) =>
          progress.add(bytes, Math.min(1, progress.bytes / allBytes)),
        );
        outcomes.push({ group, error: null });
      } catch (error) {
        outcomes.push({ group, error: errorText(error) });
      }
    }
    if (options.flag('json')) printJson(output, { outcomes });
    else for (const { group, error } of outcomes) output.data(`${group}: ${error ?? 'good'}`);
    return outcomes.every(({ error }) => error === null) ? 0 : 1;
  },
};

type Summary = Omit<BackupManifest, 'segments' | 'archive' | 'historyId'> & {
  readonly archiveBytes: number;
};

function summaryOf({
  segments: _segments,
  historyId: _historyId,
  archive,
  ...summary
}: BackupManifest): Summary {
  return { ...summary, archiveBytes: archiveBytesOf({ archive }) };
}

function manifestTable(manifests: readonly Summary[]): readonly string[] {
  const heads = [
    'BROKER GROUP',
    'GENERATION',
    'TAKEN',
    'THROUGH ENTRY',
    'LOG',
    'ARCHIVE',
    'FROM REPLICA',
  ];
  const rows = manifests.map((one) => [
    one.group,
    one.generation,
    new Date(one.takenAtMs).toISOString(),
    one.index,
    megabytes(one.endPosition - one.fromPosition),
    megabytes(one.archiveBytes),
    one.nodeId,
  ]);
  return table(heads, rows);
}
