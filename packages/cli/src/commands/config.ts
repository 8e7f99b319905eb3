import { parseDurationMs } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { type Command, JSON_OPTION, printJson, printChange, UsageError } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { ifReadable, unconsumedIn } from '../losses.js';
import { bytesOf, table, warnIncomplete } from '../output.js';

/** `raftmq config list`. */
export const configListCommand: Command = {
  positionals: [],
  options: {
    all: { doc: 'include settings that require a restart to change' },
    advanced: { doc: 'like --all, and include advanced settings that have their default value' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'FROM is the source of the value: "default", "start" (a flag, variable or file), "cluster" (raftmq config set), or "runtime" (mqadmin updateBrokerConfig, until a restart).',
    'Advanced settings tune the implementation, and may change or be removed in any release.',
  ],
  run: async ({ options, output }) => {
    const found = await withAdmin(options, (admin) => admin.settings.list());
    warnIncomplete(output, found.warnings);
    const settings = found.settings.filter(
      ({ live, advanced, source }) =>
        live ||
        options.flag('advanced') ||
        (options.flag('all') && (!advanced || source !== 'default')),
    );
    if (options.flag('json')) return printJson(output, { ...found, settings });
    const all = new Set(settings.flatMap(({ replicas }) => replicas)).size;
    const rows = settings.map(({ name, value, source, advanced, replicas }) => [
      advanced ? `${name} (advanced)` : name,
      source,
      replicas.length === all ? 'all' : replicas.join(' '),
      value,
    ]);
    for (const line of table(['SETTING', 'FROM', 'BROKERS', 'VALUE'], rows)) output.data(line);
    return 0;
  },
};

/** The settings that delete unconsumed messages. `kept` is smaller for a value that deletes more. */
const RETENTION_SETTINGS = new Map<string, { lost: string; kept: (value: string) => number }>([
  [
    'retentionMs',
    {
      lost: 'the messages beyond the new age, in all topics without an age limit of their own',
      kept: (value) => parseDurationMs(value, 'ms') ?? 0,
    },
  ],
  [
    'retentionBytes',
    {
      lost: 'the oldest messages of each broker group that exceeds the new size',
      kept: (value) => (bytesOf(value) ?? Number(value)) || (value === '0' ? Infinity : 0),
    },
  ],
  [
    'diskRetention',
    {
      lost: 'the oldest messages of the largest backlogs, whenever a disk fills',
      kept: (value) => Number(value !== 'all'),
    },
  ],
]);

/** @param value null = the startup value, which the brokers do not report, so it may be the lowest */
async function lossesOf(admin: AdminClient, name: string, value: string | null): Promise<string[]> {
  const setting = RETENTION_SETTINGS.get(name);
  if (setting === undefined) return [];
  const { lost, kept } = setting;
  return ifReadable(lost, async () => {
    const keepsLess = (await admin.settings.list()).settings.some(
      (now) =>
        now.name === name &&
        (value === null
          ? now.source === 'cluster' && kept(now.value) > 0
          : kept(value) < kept(now.value)),
    );
    if (!keepsLess) return [];
    const first = value === null ? `if the startup value keeps less, ${lost}` : lost;
    return [first, ...(await unconsumedIn(admin, undefined, Infinity))];
  });
}

const change: Command['run'] = async ({ positionals, options, output }) => {
  const [name = '', value = null] = positionals;
  if (value === '')
    throw new UsageError('the value is empty; use "raftmq config unset" to revert a setting');
  const { warnings } = await withAdmin(options, async (admin) => {
    const losses = options.flag('yes') ? [] : await lossesOf(admin, name, value);
    if (losses.length > 0) await confirm({ options, output }, `change ${name}`, () => losses);
    return value === null ? admin.settings.unset(name) : admin.settings.set(name, value);
  });
  printChange(
    { options, output },
    `${name} is now ${value ?? 'the startup value'} for the cluster; each broker applies it as soon as it receives the change`,
    { name, value },
    warnings,
  );
  return 0;
};

/** `raftmq config set`. */
export const configSetCommand: Command = {
  positionals: ['NAME', 'VALUE'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'The value persists across restarts and overrides flags, variables and files. "raftmq config list" shows the settings that can be changed. A lower retention needs your confirmation.',
  ],
  run: change,
};

/** `raftmq config unset`. */
export const configUnsetCommand: Command = {
  positionals: ['NAME'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: change,
};
