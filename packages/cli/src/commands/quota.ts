import { type Quota, type QuotaUsage } from '@raftmq/client';
import {
  DEFAULT_QUOTA,
  QUOTA_FLAGS,
  QUOTA_KINDS,
  QUOTA_LIMITS,
  type QuotaKind,
  type QuotaLimit,
} from '@raftmq/protocol';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  type ParsedOptions,
  printChange,
  printJson,
  UsageError,
} from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { bytesOf, printable, sizeText, table } from '../output.js';

const DOCS: Readonly<Record<QuotaLimit, string>> = {
  sendMessagesPerSecond: 'messages sent per second and broker group',
  sendBytesPerSecond: 'body bytes sent per second and broker group, such as 5MiB',
  consumeMessagesPerSecond: 'messages consumed per second and broker group',
  consumeBytesPerSecond: 'body bytes consumed per second and broker group',
  connections: 'connections per broker',
  topics: 'topics in the cluster, of a user or a namespace',
  groups: 'consumer groups in the cluster, of a user or a namespace',
};

const DEFAULT_OPTION: OptionTable = {
  default: { doc: 'instead of NAME: the quota that applies to each name of this kind' },
};

function isSize(limit: QuotaLimit): boolean {
  return limit.includes('Bytes');
}

function kindOf(text: string): QuotaKind {
  const kind = QUOTA_KINDS.find((one) => one === text);
  if (kind !== undefined) return kind;
  throw new UsageError(`KIND is "${text}"; it must be one of ${QUOTA_KINDS.join(', ')}`);
}

function targetOf({ positionals, options }: CommandContext): Pick<Quota, 'kind' | 'name'> {
  const [text = '', name] = positionals;
  const kind = kindOf(text);
  if (options.flag('default') === (name !== undefined))
    throw new UsageError(`give either the name of a ${kind} or --default`);
  return { kind, name: name ?? DEFAULT_QUOTA };
}

function quotaText({ kind, name }: Pick<Quota, 'kind' | 'name'>): string {
  return name === DEFAULT_QUOTA ? `the default ${kind} quota` : `the quota of ${kind} ${name}`;
}

function limitOf(options: ParsedOptions, limit: QuotaLimit): number | 'unlimited' | null {
  const text = options.text(QUOTA_FLAGS[limit]);
  if (text === 'unlimited') return text;
  if (text === 'unset') return null;
  const max = /^\d+$/.test(text) ? Number(text) : isSize(limit) ? bytesOf(text) : null;
  if (max !== null) return max;
  throw new UsageError(
    `--${QUOTA_FLAGS[limit]} is "${text}"; it must be ${isSize(limit) ? 'a size such as 5MiB' : 'an integer'}, unlimited or unset`,
  );
}

function amountText(limit: QuotaLimit, amount: number | 'unlimited'): string {
  if (amount === 'unlimited') return amount;
  return `${isSize(limit) ? sizeText(amount) : amount}${limit.endsWith('PerSecond') ? '/s' : ''}`;
}

/** `raftmq quota set`. */
export const quotaSetCommand: Command = {
  positionals: ['KIND', '[NAME]'],
  choices: QUOTA_KINDS,
  options: {
    ...DEFAULT_OPTION,
    ...Object.fromEntries(
      QUOTA_LIMITS.map((limit) => [
        QUOTA_FLAGS[limit],
        { value: isSize(limit) ? 'SIZE' : 'N', doc: DOCS[limit] },
      ]),
    ),
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'KIND is user, namespace, topic or group. A consumer group has only the consume rates. A limit that you omit does not change. The value "unset" removes a limit, so that the default quota applies again, and "unlimited" overrides the default quota.',
  ],
  run: (context) => {
    const { options, output } = context;
    const target = targetOf(context);
    const given = QUOTA_LIMITS.filter((limit) => options.isFlag(QUOTA_FLAGS[limit]));
    if (given.length === 0)
      throw new UsageError(
        `give at least one limit, such as --${target.kind === 'group' ? 'consume' : 'send'}-messages 1000`,
      );
    const changes = Object.fromEntries(given.map((limit) => [limit, limitOf(options, limit)]));
    return withAdmin(options, async ({ quotas }) => {
      const { warnings } = await quotas.set(target.kind, target.name, changes);
      const all = await quotas.list();
      const { limits = {} } =
        all.quotas.find(({ kind, name }) => kind === target.kind && name === target.name) ?? {};
      const texts = QUOTA_LIMITS.flatMap((limit) =>
        limits[limit] === undefined
          ? []
          : `${QUOTA_FLAGS[limit]} ${amountText(limit, limits[limit])}`,
      );
      const sentence = `${quotaText(target)} is now: ${texts.join(', ') || 'no limits'}`;
      printChange(context, sentence, { ...target, limits }, warnings);
      for (const warning of all.warnings) output.note(warning);
      return 0;
    });
  },
};

/** `raftmq quota delete`. */
export const quotaDeleteCommand: Command = {
  positionals: ['KIND', '[NAME]'],
  choices: QUOTA_KINDS,
  options: { ...DEFAULT_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: async (context) => {
    const target = targetOf(context);
    const { warnings } = await withAdmin(context.options, ({ quotas }) =>
      quotas.delete(target.kind, target.name),
    );
    printChange(context, `${quotaText(target)} is deleted`, { ...target, deleted: true }, warnings);
    return 0;
  },
};

/** `raftmq quota list`. */
export const quotaListCommand: Command = {
  positionals: ['[KIND]', '[NAME]'],
  choices: QUOTA_KINDS,
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'USED is the use at the busiest broker group or broker; a rate is an average over ten seconds. REFUSED counts requests since the brokers started. FROM is "default" if the limit comes from the default quota, whose name is *.',
  ],
  run: async ({ positionals, options, output }) => {
    const [kindText, name] = positionals;
    const kind = kindText === undefined ? undefined : kindOf(kindText);
    const isWanted = (one: Pick<Quota, 'kind' | 'name'>): boolean =>
      one.kind === (kind ?? one.kind) && one.name === (name ?? one.name);
    const all = await withAdmin(options, (admin) => admin.quotas.list());
    output.isIncomplete = all.incomplete;
    const quotas = all.quotas.filter(isWanted);
    const usage = all.usage.filter(isWanted);
    if (options.flag('json')) return printJson(output, { ...all, quotas, usage });
    const rows = QUOTA_KINDS.flatMap((one) => [
      ...quotas.filter((quota) => quota.kind === one).flatMap(rowsWithoutUse),
      ...usage.filter((use) => use.kind === one).map(usageRow),
    ]);
    for (const line of table(['KIND', 'NAME', 'LIMIT', 'MAX', 'USED', 'REFUSED', 'FROM'], rows))
      output.data(line);
    for (const sentence of all.warnings) output.note(sentence);
    return 0;
  },
};

/** The limits that have no use of their own: those of a default quota, and unlimited ones. */
function rowsWithoutUse({ kind, name, limits }: Quota): string[][] {
  return QUOTA_LIMITS.flatMap((limit) => {
    const max = limits[limit];
    if (max === undefined || (name !== DEFAULT_QUOTA && max !== 'unlimited')) return [];
    const from = name === DEFAULT_QUOTA ? 'default' : 'own';
    return [[kind, printable(name), QUOTA_FLAGS[limit], amountText(limit, max), '-', '-', from]];
  });
}

function usageRow(usage: QuotaUsage): (string | number)[] {
  const { kind, name, limit, max, used, refused, isDefault } = usage;
  const amounts = [max, used].map((amount) => amountText(limit, amount));
  const label = printable(name) || '(anonymous)';
  return [kind, label, QUOTA_FLAGS[limit], ...amounts, refused, isDefault ? 'default' : 'own'];
}
