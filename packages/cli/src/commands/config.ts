import { type Command, JSON_OPTION, printJson, printChange, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { table, warnIncomplete } from '../output.js';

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
    'FROM is the source of the value: "default", "start" (a flag, variable or file), or "cluster" (raftmq config set).',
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

const change: Command['run'] = async ({ positionals, options, output }) => {
  const [name = '', value = null] = positionals;
  if (value === '')
    throw new UsageError('the value is empty; use "raftmq config unset" to revert a setting');
  const { warnings } = await withAdmin(options, (admin) =>
    value === null ? admin.settings.unset(name) : admin.settings.set(name, value),
  );
  printChange(
    { options, output },
    `${name} is now ${value ?? 'the startup value'} on every broker`,
    { name, value },
    warnings,
  );
  return 0;
};

/** `raftmq config set`. */
export const configSetCommand: Command = {
  positionals: ['NAME', 'VALUE'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'The value persists across restarts and overrides flags, variables and files. "raftmq config list" shows the settings that can be changed.',
  ],
  run: change,
};

/** `raftmq config unset`. */
export const configUnsetCommand: Command = {
  positionals: ['NAME'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: change,
};
