import { setTimeout as pause } from 'node:timers/promises';
import {
  errorText,
  isMqError,
  MqError,
  nodeDisk,
  silentLogger,
  systemClock,
  VERSION,
} from '@raftmq/base';
import { checkBackup, takeBackup, type BackupManifest } from '@raftmq/broker-store';
import { type AdminClient, type BrokerGroupInfo } from '@raftmq/client';
import { BROKER_NAME_PATTERN } from '@raftmq/protocol';
import { ByteProgress, findBackups, incomplete, megabytes } from '../backup-folder.js';
import { type Command, JSON_OPTION, printJson, type OptionTable } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { table, type Output } from '../output.js';

const RATE_MAX_MB = 100_000;
const BYTES_PER_MB = 1e6;

/** `raftmq backup`. */
export const backupCommand: Command = {
  positionals: [],
  options: {
    to: { value: 'DIR', doc: 'backup directory; created if it does not exist' },
    'broker-group': { value: 'NAME', doc: 'back up only this broker group' },
    rate: { value: 'MB', doc: 'maximum read rate in megabytes per second' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The backup contains the messages, topics and consumer offsets acknowledged before the command started. It is read from a follower if one is available.',
    'If the directory holds an earlier or interrupted backup, only new data is copied.',
  ],
  run: async ({ options, output }) => {
    const folder = options.required('to');
    const rate = options.has('rate') ? options.integer('rate', 1, RATE_MAX_MB) : Infinity;
    const taken: BackupManifest[] = [];
    const failures: unknown[] = [];
    await withAdmin(options, async (admin) => {
      for (const group of await chosenGroups(admin, options.text('broker-group'))) {
        try {
          taken.push(await backUp(admin, group, folder, rate * BYTES_PER_MB, output));
        } catch (error) {
          failures.push(error);
          output.note(`${group.name}: ${errorText(error)}`);
        }
      }
    });
    if (options.flag('json')) printJson(output, { backups: taken });
    else for (const line of manifestTable(taken)) output.data(line);
    return failures.length === 0 ? 0 : 1;
  },
};

/** Includes broker groups that are down, because a backup without them is incomplete. */
async function chosenGroups(admin: AdminClient, name: string): Promise<readonly BrokerGroupInfo[]> {
  const groups = await admin.brokerGroups.list({ includeDown: true });
  const chosen = groups.filter((group) => name === '' || group.name === name);
  if (chosen.length > 0) return chosen;
  const names = groups.map((group) => group.name).join(', ');
  throw new MqError('BAD_REQUEST', `there is no broker group "${name}"; the cluster has ${names}`);
}

async function backUp(
  admin: AdminClient,
  { cluster, name: group, replicas }: BrokerGroupInfo,
  folder: string,
  bytesPerSecond: number,
  output: Output,
): Promise<BackupManifest> {
  // The name comes from the server, and becomes a directory name.
  if (!BROKER_NAME_PATTERN.test(group))
    throw new MqError(
      'BAD_REQUEST',
      `the server reported the invalid broker group name ${JSON.stringify(group)}; check that --endpoints or --namesrv is the address of your cluster`,
    );
  const status = (await admin.cluster.raftStatus()).find((one) => one.group === group);
  const up = status?.replicas.filter((replica) => replica.up) ?? [];
  // A replica that is recovering or installing a snapshot may lack committed entries.
  const whole = up.filter(
    ({ recovery, installedBytes }) => (recovery ?? installedBytes) === undefined,
  );
  const followersFirst = [...whole].sort(
    (a, b) =>
      Number(a.role === 'leader') - Number(b.role === 'leader') || b.appliedIndex - a.appliedIndex,
  );
  const committedIndex = Math.max(0, ...whole.map((replica) => replica.commitIndex));
  let failure: unknown = new MqError('HA_NOT_AVAILABLE', `no replica of ${group} is up`);
  for (const { id, role } of followersFirst) {
    const address = replicas.find(({ nodeId }) => nodeId === id)?.grpcAddress ?? '';
    if (address === '') continue;
    output.note(`${group}: reading from replica ${id} (${role}) at ${address}`);
    const progress = new ByteProgress((text) => output.note(`${group}: ${text}`));
    try {
      const manifest = await takeBackup({
        disk: nodeDisk,
        directory: `${folder}/${group}`,
        clock: systemClock,
        logger: silentLogger,
        from: throttledSource(admin, address, bytesPerSecond),
        about: { cluster, group, nodeId: id, raftmqVersion: VERSION },
        committedIndex,
        progress: (bytes, share) => progress.add(bytes, share),
      });
      output.note(`${group}: complete through entry ${manifest.index}; copied ${progress.text}`);
      return manifest;
    } catch (error) {
      failure = error;
      if (!isMqError(error) || !['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'].includes(error.code)) break;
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
  return {
    state: (throughIndex) => replicas.readSnapshot({ address, throughIndex }),
    entries: async (afterIndex, afterTerm, throughIndex) => {
      const waitMs = startedAtMs + (bytes / bytesPerSecond) * 1000 - performance.now();
      if (waitMs > 0) await pause(waitMs);
      const entries = await replicas.readLog({ address, afterIndex, afterTerm, throughIndex });
      bytes += entries?.length ?? 0;
      return entries;
    },
  };
}

const FROM_OPTION: OptionTable = { from: { value: 'DIR', doc: 'backup directory' } };

/** `raftmq backup list`. */
export const backupListCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTION, ...JSON_OPTION },
  run: async ({ options, output }) => {
    const backups = await findBackups(options.required('from'));
    if (options.flag('json')) return printJson(output, { backups });
    const complete = backups.flatMap(({ manifest }) => (manifest === null ? [] : [manifest]));
    for (const line of manifestTable(complete)) output.data(line);
    for (const { directory, manifest } of backups)
      if (manifest === null) output.note(incomplete(directory).message);
    return 0;
  },
};

/** `raftmq backup verify`. */
export const backupVerifyCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTION, ...JSON_OPTION },
  run: async ({ options, output }) => {
    const backups = await findBackups(options.required('from'));
    const outcomes: { readonly group: string; readonly error: string | null }[] = [];
    for (const { group, directory, manifest } of backups) {
      const progress = new ByteProgress((text) => output.note(`${group}: ${text}`));
      try {
        if (manifest === null) throw incomplete(directory);
        const allBytes = manifest.endPosition - manifest.fromPosition;
        await checkBackup(nodeDisk, directory, manifest, (bytes) =>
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

function manifestTable(manifests: readonly BackupManifest[]): readonly string[] {
  const heads = ['BROKER GROUP', 'TAKEN', 'THROUGH ENTRY', 'LOG', 'FROM REPLICA'];
  const rows = manifests.map((one) => [
    one.group,
    new Date(one.takenAtMs).toISOString(),
    one.index,
    megabytes(one.endPosition - one.fromPosition),
    one.nodeId,
  ]);
  return table(heads, rows);
}
