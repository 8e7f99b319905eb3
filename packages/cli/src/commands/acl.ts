import { isMqError } from '@raftmq/base';
import { type AclAction, type AclEntryInput, roleEntries, ROLES } from '@raftmq/client';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  type ParsedOptions,
  printJson,
  UsageError,
} from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { aclLines, printAccessChange } from './access-text.js';

const ACTIONS: readonly AclAction[] = [
  'Pub',
  'Sub',
  'Create',
  'Update',
  'Delete',
  'Get',
  'List',
  'All',
];
const POLICIES = ['Custom', 'Default'] as const;
const COMMON: OptionTable = { ...ADMIN_OPTIONS, ...JSON_OPTION };

const SCOPE_OPTIONS: OptionTable = {
  role: { value: 'ROLE', doc: 'producer, consumer, owner or read-only', choices: ROLES },
  topic: { value: 'NAME', doc: 'a topic', multiple: true },
  group: { value: 'NAME', doc: 'a consumer group', multiple: true },
  resource: {
    value: 'RESOURCE',
    doc: 'Topic:NAME, Group:NAME, Cluster:NAME, or * for everything',
    multiple: true,
  },
  actions: {
    value: 'ACTIONS',
    doc: `instead of a role: ${ACTIONS.join(', ')}; separate them with commas`,
    multiple: true,
    choices: ACTIONS,
  },
};
const POLICY_OPTION: OptionTable = {
  policy: {
    value: 'POLICY',
    doc: 'Custom, or Default for entries that apply only if no Custom entry does',
    default: 'Custom',
    choices: POLICIES,
  },
};
const ENTRY_OPTIONS: OptionTable = {
  ...SCOPE_OPTIONS,
  'source-ip': {
    value: 'RANGE',
    doc: 'only for clients at this IP address or CIDR range',
    multiple: true,
  },
  replace: { doc: 'overwrite the existing entries of these resources' },
  ...POLICY_OPTION,
  ...COMMON,
};
const PREFIX_NOTE =
  "A name that ends with * is a prefix. Quote it for the shell: --topic 'orders*'.";
const ROLES_NOTE =
  'Roles:\n' +
  '  producer   Pub on the topics\n' +
  '  consumer   Sub on the topics and consumer groups\n' +
  '  owner      Get and List on the topics, groups and dead letters; Sub and Update on the groups;\n' +
  '             with a group, also Sub on the topics\n' +
  '  read-only  Get and List on the named topics and groups, or on everything';

/** The values of a flag that can be repeated, and whose values can be separated by commas. */
function listOf(options: ParsedOptions, name: string): string[] {
  return options.list(name).flatMap((value) => value.split(',').map((part) => part.trim()));
}

/**
 * The resources and actions that the flags select. The broker validates them.
 * @param otherwise the actions if the flags name neither a role nor actions; null = they must
 */
function selection(options: ParsedOptions, otherwise: AclAction[] | null): AclEntryInput[] {
  const topics = listOf(options, 'topic');
  const groups = listOf(options, 'group');
  if (options.has('role')) {
    if (options.has('actions') || options.has('resource'))
      throw new UsageError('--role takes --topic and --group, and no --actions or --resource');
    try {
      const isScoped = topics.length + groups.length > 0;
      return roleEntries(options.choice('role', ROLES), isScoped ? { topics, groups } : {});
    } catch (error) {
      throw isMqError(error) ? new UsageError(`${error.message} (--topic, --group)`) : error;
    }
  }
  const resources = [
    ...topics.map((name) => `Topic:${name}`),
    ...groups.map((name) => `Group:${name}`),
    ...listOf(options, 'resource'),
  ];
  if (resources.length === 0) throw new UsageError('name a --topic, a --group or a --resource');
  const actions = options.has('actions') ? (listOf(options, 'actions') as AclAction[]) : otherwise;
  if (actions === null) throw new UsageError('name a --role, or the --actions');
  return resources.map((resource) => ({ resource, actions }));
}

function describe(entries: readonly AclEntryInput[]): string {
  return entries
    .map(({ actions, resource }) => `${actions.join(',') || 'the entry'} on ${resource}`)
    .join(', ');
}

async function add(context: CommandContext, decision: 'Allow' | 'Deny'): Promise<number> {
  const { positionals, options } = context;
  const user = positionals[0]!;
  const policy = options.choice('policy', POLICIES);
  const sourceIps = listOf(options, 'source-ip');
  const entries = selection(options, decision === 'Deny' ? ['All'] : null).map((entry) => ({
    ...entry,
    decision,
    sourceIps,
    policy,
  }));
  const replace = options.flag('replace');
  const change = await withAdmin(options, (admin) =>
    admin.access.grant(user, entries, { replace }),
  );
  const sentence = `${user} is ${decision === 'Allow' ? 'granted' : 'denied'} ${describe(entries)}`;
  return printAccessChange(context, sentence, { user, entries }, change);
}

/** `raftmq acl grant`. */
export const aclGrantCommand: Command = {
  positionals: ['USER'],
  options: ENTRY_OPTIONS,
  notes: ['The user keeps the permissions that it already has.', PREFIX_NOTE, ROLES_NOTE],
  run: (context) => add(context, 'Allow'),
};

/** `raftmq acl deny`. */
export const aclDenyCommand: Command = {
  positionals: ['USER'],
  options: ENTRY_OPTIONS,
  notes: [
    'Without a role or actions, all actions are denied. The most specific entry decides, so an Allow for a whole name overrides a Deny for a prefix.',
    PREFIX_NOTE,
  ],
  run: (context) => add(context, 'Deny'),
};

/** `raftmq acl revoke`. */
export const aclRevokeCommand: Command = {
  positionals: ['USER'],
  options: { ...SCOPE_OPTIONS, ...POLICY_OPTION, ...COMMON },
  notes: [
    'With a role or actions, these actions are removed from Allow entries. Without, the whole entry is removed, even if it is a Deny. Spell each resource as "raftmq acl list" shows it.',
  ],
  run: async (context) => {
    const { positionals, options, output } = context;
    const user = positionals[0]!;
    const policy = options.choice('policy', POLICIES);
    const entries = selection(options, []).map(({ resource, actions }) => ({
      resource,
      actions,
      policy,
    }));
    const change = await withAdmin(options, async ({ access }) => {
      const done = await access.revoke(user, entries);
      // A broader entry may still allow what was revoked. The caller may lack Get for this check.
      const single = entries
        // No topic or group has a dot in its name, so "orders..." stands for the prefix "orders*".
        .map(({ resource, actions }) => ({
          resource: resource.replace(/^((?:Topic|Group):.*)\*$/i, '$1...'),
          actions,
        }))
        .filter(({ resource, actions }) => actions.length > 0 && !resource.endsWith('*'));
      const report =
        single.length === 0 ? null : await access.check(user, single).catch(() => null);
      for (const { allowed, action, reason } of report?.checks ?? [])
        if (allowed) output.note(`warning: ${action} is still allowed: ${reason}`);
      return done;
    });
    const sentence = `revoked from ${user}: ${describe(entries)}`;
    return printAccessChange(context, sentence, { user, entries }, change);
  },
};

/** `raftmq acl list`. */
export const aclListCommand: Command = {
  positionals: ['[USER]'],
  options: { filter: { value: 'TEXT', doc: 'only resources that contain this text' }, ...COMMON },
  run: async ({ positionals, options, output }) => {
    const query = { user: positionals[0] ?? '', resourceFilter: options.text('filter') };
    const entries = await withAdmin(options, (admin) => admin.access.listAcls(query));
    if (options.flag('json')) return printJson(output, { entries });
    for (const line of aclLines(entries)) output.data(line);
    return 0;
  },
};

/** `raftmq acl check`. */
export const aclCheckCommand: Command = {
  positionals: ['USER'],
  options: {
    ...SCOPE_OPTIONS,
    'source-ip': {
      value: 'ADDRESS',
      doc: "the client's IP address; default: that of this command",
    },
    ...COMMON,
  },
  notes: ['The exit code is 0 if every action is allowed, and otherwise 1.', ROLES_NOTE],
  run: async ({ positionals, options, output }) => {
    const requests = selection(options, null);
    const sourceIp = options.text('source-ip');
    const report = await withAdmin(options, (admin) =>
      admin.access.check(positionals[0]!, requests, { sourceIp }),
    );
    if (options.flag('json')) printJson(output, report);
    else
      for (const { allowed, action, resource, reason } of report.checks)
        output.data(`${allowed ? 'allowed' : 'refused'}: ${action} on ${resource}\n  ${reason}`);
    return report.allowed ? 0 : 1;
  },
};
