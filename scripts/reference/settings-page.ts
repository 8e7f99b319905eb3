import { environmentName, flagName, type SettingsTable } from '@raftmq/base';
import { brokerSettings } from '@raftmq/broker';
import { LIVE_SETTINGS } from '@raftmq/broker/internal';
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

/** Each subject starts at this setting and continues, in the order of the table, to the next. */
const SUBJECT_FROM: Partial<Record<Name, string>> = {
  cluster: 'Identity and membership',
  bootIdFile: 'Recovery',
  host: 'Network',
  tlsMode: 'TLS',
  autoCreateTopicQueues: 'Topics and consumer groups',
  diskWarnPercent: 'Disk and memory',
  maxReadyLagEntries: 'Connections and requests',
  shutdownTimeoutMs: 'Shutdown and logging',
  trustUnsignedBrokers: 'Security',
  segmentSizeBytes: 'CommitLog',
  autoCreateGroup: 'Topics and consumer groups',
  maxOpenMessages: 'Delivery',
  maxLiteTopics: 'Lite topics',
  transactionCheckFirstMs: 'Transactional messages',
  maxTimerDelayMs: 'Delayed messages',
  checkpointIntervalMs: 'Checkpoints',
  sendDedupWindowMs: 'Deduplication',
  maxQueryMessages: 'Queries',
  maxAsyncLagMs: 'Replication and backpressure',
  electionTimeoutMs: 'Leader election',
  maxInflightAppends: 'Replication and backpressure',
};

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
  const live: readonly string[] = settings === brokerSettings ? LIVE_SETTINGS : [];
  const rows = names.map((name) => {
    const { kind, doc, range, scope, env, default: value } = settings[name]!;
    const notes = [
      `Default: ${defaultText(name, value)}.`,
      ...(range === '' || kind === 'list' ? [] : [`Allowed: ${code(range)}.`]),
      ...(env === undefined ? [] : [`Also read from ${code(env)}.`]),
      ...(scope === 'cluster' ? ['**Shared.**'] : []),
      ...(live.includes(name) ? ['**Live.**'] : []),
    ];
    return [code(name), `${prose(doc)}<br>${notes.join(' ')}`];
  });
  return table(['Setting', 'Description'], rows);
}

function subjects(): Map<string, string[]> {
  const namesBySubject = new Map<string, string[]>();
  let subject = '';
  for (const name of Object.keys(brokerSettings) as Name[]) {
    subject = SUBJECT_FROM[name] ?? subject;
    if (!COMMON.includes(name))
      namesBySubject.set(subject, [...(namesBySubject.get(subject) ?? []), name]);
  }
  return namesBySubject;
}

export function settingsPage(): string {
  const name: Name = 'retentionMs';
  return page(
    pageHead('Settings', 'the settings tables'),
    'You can give each setting of `raftmq broker` and `raftmq namesrv` in three ways. The first one that is present applies.',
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
    ...[...subjects()].flatMap(([title, names]) => [
      `## ${title}`,
      settingsTable(brokerSettings, names),
    ]),
    '## NameServer',
    settingsTable(namesrvSettings, Object.keys(namesrvSettings)),
  );
}
