import { environmentName, flagName, type SettingsTable } from '@raftmq/base';
import { brokerSettings, witnessSettings } from '@raftmq/broker';
import { namesrvSettings } from '@raftmq/namesrv';
import { code, page, pageHead, prose, table } from './markdown.js';

type Name = keyof typeof brokerSettings;

/** The settings that most clusters set. They come first, and are not repeated below. */
const COMMON: readonly Name[] = [
  'brokerGroup',
  'nodeId',
  'peers',
  'dataDir',
  'namesrvAddr',
  'advertisedHost',
  'clusterSecretFile',
  'flushDiskType',
  'brokerRole',
  'retentionMs',
  'retentionBytes',
  'memoryLimitBytes',
  'autoCreateTopic',
];

const UNITS = {
  Ms: [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['m', 60_000],
    ['s', 1_000],
  ],
  Bytes: [
    ['GiB', 2 ** 30],
    ['MiB', 2 ** 20],
    ['KiB', 2 ** 10],
  ],
} as const;

/** A default as you would write it, with the largest unit that divides it. */
function defaultText(name: string, value: unknown): string {
  const units = name.endsWith('Ms') ? UNITS.Ms : name.endsWith('Bytes') ? UNITS.Bytes : [];
  for (const [unit, size] of units)
    if (typeof value === 'number' && value > 0 && value % size === 0)
      return code(`${value / size}${unit}`);
  const text = Array.isArray(value) ? value.join(';') : String(value);
  return text === '' ? 'empty' : code(text);
}

function settingsTable(settings: SettingsTable, names: readonly string[]): string {
  const rows = names.map((name) => {
    const { kind, doc, range, scope, env, live, default: value } = settings[name]!;
    const notes = [
      `Default: ${defaultText(name, value)}.`,
      ...(range === '' || kind === 'list' ? [] : [`Allowed: ${code(range)}.`]),
      ...(env === undefined ? [] : [`Also read from ${code(env)}.`]),
      ...(scope === 'cluster' ? ['**Shared.**'] : []),
      ...(live ? ['**Live.**'] : []),
    ];
    return [code(name), `${prose(doc)}<br>${notes.join(' ')}`];
  });
  return table(['Setting', 'Description'], rows);
}

/** One heading and table for each subject of the supported or the advanced broker settings. */
function sections(kind: 'supported' | 'advanced'): string[] {
  const namesBySubject = new Map<string, string[]>();
  for (const name of Object.keys(brokerSettings) as Name[]) {
    const { subject = '', advanced = false } = brokerSettings[name];
    if (advanced === (kind === 'advanced') && !COMMON.includes(name))
      namesBySubject.set(subject, [...(namesBySubject.get(subject) ?? []), name]);
  }
  return [...namesBySubject].flatMap(([subject, names]) => [
    kind === 'advanced' ? `### ${subject} (advanced)` : `## ${subject}`,
    settingsTable(brokerSettings, names),
  ]);
}

export function settingsPage(): string {
  const name: Name = 'retentionMs';
  return page(
    pageHead('Settings', 'the settings tables'),
    'You can give each setting of `raftmq broker`, `raftmq namesrv` and `raftmq witness` in three ways. The first one that is present applies.',
    table(
      ['Source', 'Example'],
      [
        ['Command-line flag', code(`--${flagName(name)} 3d`)],
        ['Environment variable', code(`${environmentName(name)}=3d`)],
        ['YAML or JSON file, named by `--config`', code(`${name}: 3d`)],
      ],
    ),
    'To see the settings that a node would use, add `--print-config`:',
    `\`\`\`sh\nraftmq broker --${flagName(name)} 3d --print-config\n\`\`\``,
    [
      '- Durations are milliseconds, or a number with `s`, `m`, `h` or `d`. Sizes are bytes, or a number with `KiB`, `MiB` or `GiB`.',
      '- Separate the items of a list with `;`. In a file, you can also write a list.',
      '- An unknown flag or key, or an invalid value, is an error. An unknown `RAFTMQ_` variable is logged at startup.',
      '- **Shared** settings must be equal on all nodes that work together.',
      '- **Live** settings can be changed on a running cluster with [`raftmq config set`](cli.md#raftmq-config-set), which overrides all three sources.',
    ].join('\n'),
    '## Common broker settings',
    settingsTable(brokerSettings, COMMON),
    ...sections('supported'),
    '## NameServer',
    'To change a **Live** setting of a NameServer until its next restart, use `mqadmin updateNamesrvConfig`.',
    settingsTable(namesrvSettings, Object.keys(namesrvSettings)),
    '## Witness',
    settingsTable(witnessSettings, Object.keys(witnessSettings)),
    '## Advanced broker settings',
    'These settings tune the implementation. They have **no compatibility guarantee**: any release may change or remove them. ' +
      'You set them like the others, but `--help` does not list them. `raftmq config list --advanced` shows their values.',
    ...sections('advanced'),
  );
}
