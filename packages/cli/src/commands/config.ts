import { type Command, JSON_OPTION, printJson, tellChange, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { table } from '../output.js';

/** `raftmq config list`. */
export const configListCommand: Command = {
  positionals: [],
  options: {
    all: { doc: 'also those that only a restart changes' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: ['FROM: default; start = flag, environment or file; cluster = "raftmq config set".'],
  run: async ({ options, output }) => {
    const found = await withAdmin(options, (admin) => admin.settings.list());
    const settings = found.settings.filter(({ live }) => live || options.flag('all'));
    if (options.flag('json')) return printJson(output, { ...found, settings });
    const all = new Set(settings.flatMap(({ replicas }) => replicas)).size;
    const rows = settings.map(({ name, value, source, replicas }) => [
      name,
      source,
      replicas.length === all ? 'all' : replicas.join(' '),
      value,
    ]);
    for (const line of table(['SETTING', 'FROM', 'BROKERS', 'VALUE'], rows)) output.data(line);
    for (const sentence of found.warnings) output.note(sentence);
    return 0;
  },
};

const change: Command['run'] = async ({ positionals, options, output }) => {
  const [name = '', value = null] = positionals;
  if (value === '')
    throw new UsageError('the value is empty; "raftmq config unset" takes one back');
  await withAdmin(options, (admin) =>
    value === null ? admin.settings.unset(name) : admin.settings.set(name, value),
  );
  tellChange(
    { options, output },
    `${name} of each broker is now ${value ?? 'what it was started with'}`,
    { name, value },
  );
  return 0;
};

/** `raftmq config set`. */
export const configSetCommand: Command = {
  positionals: ['NAME', 'VALUE'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: ['"raftmq config list" shows which can be changed.'],
  run: change,
};

/** `raftmq config unset`. */
export const configUnsetCommand: Command = {
  positionals: ['NAME'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: change,
};
