import { type AdminClient, generatePassword, type UserInfo, type UserType } from '@raftmq/client';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  printJson,
  UsageError,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { counted, table } from '../output.js';
import { readPassword, readPasswordFile } from '../password-input.js';
import { aclLines, printAccessChange, warnOfPlainText } from './access-text.js';

const TYPES: readonly UserType[] = ['Normal', 'Super'];
const COMMON: OptionTable = { ...ADMIN_OPTIONS, ...JSON_OPTION };
const TYPE_FLAG = {
  value: 'TYPE',
  doc: 'Normal, or Super for a user who may do everything',
  choices: TYPES,
};
const FORCE_OPTION: OptionTable = { force: { doc: 'even for the last enabled Super user' } };
const PASSWORD_OPTIONS: OptionTable = {
  'generate-password': { doc: 'generate a random password and print it once' },
  'new-password-file': { value: 'FILE', doc: 'read the password from the first line of this file' },
};
const PASSWORD_NOTE =
  'Without a password option, the command prompts for the password, or reads it from standard input.';

/** `raftmq user create`. */
export const userCreateCommand: Command = {
  positionals: ['NAME'],
  options: {
    type: { ...TYPE_FLAG, default: 'Normal' },
    disabled: { doc: 'create the user disabled' },
    ...PASSWORD_OPTIONS,
    ...COMMON,
  },
  notes: [PASSWORD_NOTE, 'A Normal user may do nothing until you run "raftmq acl grant".'],
  readsPassword: true,
  run: (context) => {
    const name = context.positionals[0]!;
    const type = context.options.choice('type', TYPES);
    const enabled = !context.options.flag('disabled');
    return setPassword(
      context,
      `user ${name} is created`,
      { name, type, enabled },
      (admin, password) => admin.access.createUser({ name, password, type, enabled }),
    );
  },
};

/** `raftmq user password`. */
export const userPasswordCommand: Command = {
  positionals: ['NAME'],
  options: { ...PASSWORD_OPTIONS, ...COMMON },
  notes: [PASSWORD_NOTE, 'Clients that have the old password are refused from then on.'],
  readsPassword: true,
  run: (context) => {
    const name = context.positionals[0]!;
    return setPassword(context, `the password of ${name} is changed`, { name }, (admin, password) =>
      admin.access.updateUser(name, { password }),
    );
  },
};

async function setPassword(
  context: CommandContext,
  sentence: string,
  fields: object,
  set: (admin: AdminClient, password: string) => ReturnType<AdminClient['access']['createUser']>,
): Promise<number> {
  const { options } = context;
  const isGenerated = options.flag('generate-password');
  if (isGenerated && options.has('new-password-file'))
    throw new UsageError('--generate-password and --new-password-file cannot be used together');
  warnOfPlainText(context);
  const password = isGenerated ? generatePassword() : await givenPassword(context);
  const change = await withAdmin(options, (admin) => set(admin, password));
  if (!isGenerated) return printAccessChange(context, sentence, fields, change);
  const text = `${sentence}; the password is shown only once:\n${password}`;
  return printAccessChange(context, text, { ...fields, password }, change);
}

async function givenPassword({ options, positionals }: CommandContext): Promise<string> {
  if (options.has('new-password-file')) return readPasswordFile(options.text('new-password-file'));
  const password = await readPassword(`New password for ${positionals[0]!}: `);
  if (process.stdin.isTTY && (await readPassword('Repeat the password: ')) !== password)
    throw new UsageError('the two passwords differ; nothing was changed');
  return password;
}

/** `raftmq user list`. */
export const userListCommand: Command = {
  positionals: [],
  options: { filter: { value: 'TEXT', doc: 'only names that contain this text' }, ...COMMON },
  run: async ({ options, output }) => {
    const filter = options.text('filter');
    const users = await withAdmin(options, (admin) => admin.access.listUsers({ filter }));
    if (options.flag('json')) return printJson(output, { users });
    const rows = users.map((user) => [
      user.name,
      user.type,
      statusOf(user),
      user.aclEntries,
      new Date(user.passwordChangedAtMs).toISOString(),
    ]);
    const heads = ['USER', 'TYPE', 'STATUS', 'ACL ENTRIES', 'PASSWORD SET'];
    for (const line of table(heads, rows)) output.data(line);
    return 0;
  },
};

/** `raftmq user describe`. */
export const userDescribeCommand: Command = {
  positionals: ['NAME'],
  options: COMMON,
  run: async ({ positionals, options, output }) => {
    const user = await withAdmin(options, (admin) => admin.access.getUser(positionals[0]!));
    if (options.flag('json')) return printJson(output, user);
    const { name, type, createdAtMs, passwordChangedAtMs, acl } = user;
    const [created, set] = [createdAtMs, passwordChangedAtMs].map((ms) =>
      new Date(ms).toISOString(),
    );
    output.data(`${name}: ${type}, ${statusOf(user)}, created ${created}, password set ${set}`);
    if (type === 'Super') output.data('A Super user may do everything, whatever its ACL says.');
    else if (acl.length === 0) output.data('The ACL is empty, so the user may do nothing.');
    if (acl.length > 0)
      for (const line of aclLines(acl.map((entry) => ({ ...entry, user: name }))))
        output.data(line);
    return 0;
  },
};

function statusOf({ enabled, passwordReadable }: UserInfo): string {
  if (!enabled) return 'disabled';
  return passwordReadable ? 'enabled' : 'password unreadable';
}

function switchCommand(enabled: boolean): Command {
  return {
    positionals: ['NAME'],
    options: { ...(enabled ? {} : FORCE_OPTION), ...COMMON },
    run: async (context) => {
      const { positionals, options } = context;
      const name = positionals[0]!;
      const update = { enabled, force: options.flag('force') };
      const change = await withAdmin(options, (admin) => admin.access.updateUser(name, update));
      const sentence = `user ${name} is ${enabled ? 'enabled' : 'disabled'}`;
      return printAccessChange(context, sentence, { name, enabled }, change);
    },
  };
}

/** `raftmq user enable`. */
export const userEnableCommand = switchCommand(true);
/** `raftmq user disable`. */
export const userDisableCommand = switchCommand(false);

/** `raftmq user update`. */
export const userUpdateCommand: Command = {
  positionals: ['NAME'],
  options: { type: TYPE_FLAG, ...FORCE_OPTION, ...COMMON },
  run: async (context) => {
    const { positionals, options } = context;
    const name = positionals[0]!;
    options.required('type');
    const type = options.choice('type', TYPES);
    const update = { type, force: options.flag('force') };
    const change = await withAdmin(options, (admin) => admin.access.updateUser(name, update));
    return printAccessChange(context, `${name} is a ${type} user`, { name, type }, change);
  },
};

/** `raftmq user delete`. */
export const userDeleteCommand: Command = {
  positionals: ['NAME'],
  options: { ...FORCE_OPTION, ...YES_OPTION, ...COMMON },
  run: async (context) => {
    const { positionals, options } = context;
    const name = positionals[0]!;
    const force = options.flag('force');
    await confirm(context, `delete user ${name}`, () => [
      'its password and its ACL, so that its clients are refused',
    ]);
    const change = await withAdmin(options, (admin) => admin.access.deleteUser(name, { force }));
    return printAccessChange(context, `user ${name} is deleted`, { name }, change);
  },
};

/** `raftmq user whoami`. */
export const userWhoAmICommand: Command = {
  positionals: [],
  options: COMMON,
  run: async ({ options, output }) => {
    const identity = await withAdmin(options, (admin) => admin.access.whoAmI());
    if (options.flag('json')) return printJson(output, identity);
    const { user, mode } = identity;
    const label = user === null ? 'not authenticated' : `${user.name} (${user.type})`;
    output.data(`${label}; access control: ${mode}`);
    return 0;
  },
};

/** `raftmq user keys`. */
export const userKeysCommand: Command = {
  positionals: [],
  options: COMMON,
  notes: [
    'Passwords are encrypted with a key from the first line of the cluster secret file. The exit code is 0 if the second line can be removed, and otherwise 1.',
  ],
  run: async ({ options, output }) => {
    const keys = await withAdmin(options, (admin) => admin.access.passwordKeys());
    const { replicas, canRemoveSecondSecret, warnings } = keys;
    const exitCode = canRemoveSecondSecret ? 0 : 1;
    if (options.flag('json')) return printJson(output, keys) + exitCode;
    const rows = replicas.map((one) => [
      `${one.brokerGroup}/${one.nodeId}`,
      one.keyIds[0] ?? 'none',
      one.keyIds[1] ?? 'none',
      one.users,
      one.needSecondSecret,
      one.unreadable,
    ]);
    const heads = ['BROKER', 'FIRST KEY', 'SECOND KEY', 'USERS', 'NEED SECOND', 'UNREADABLE'];
    for (const line of table(heads, rows)) output.data(line);
    for (const warning of warnings) output.note(warning);
    const unreadable = Math.max(0, ...replicas.map((one) => one.unreadable));
    if (unreadable > 0)
      output.note(`${counted(unreadable, 'password')} cannot be decrypted; see "raftmq doctor"`);
    output.data(
      canRemoveSecondSecret
        ? 'No password needs a second secret.'
        : 'Keep the second secret until all brokers respond, have the same first key, and need no second one.',
    );
    return exitCode;
  },
};
