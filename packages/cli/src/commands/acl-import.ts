import { isMqError, MqError } from '@raftmq/base';
import { type Command, JSON_OPTION, printJson } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { counted, table } from '../output.js';
import { readPlainAcl } from '../plain-acl.js';
import { warnOfPlainText } from './access-text.js';

/** `raftmq acl import`. */
export const aclImportCommand: Command = {
  positionals: ['PATH'],
  options: {
    'dry-run': { doc: 'only report what would be imported' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    "PATH is a plain_acl.yml, or RocketMQ's conf directory with plain_acl.yml and acl/*.yml.",
    'As in RocketMQ 4.x, every user may send message traces, unless its topicPerms list RMQ_SYS_TRACE_TOPIC.',
    'A user that already exists is left unchanged, so you can repeat an interrupted import. Lists of addresses that need no credentials are reported and not imported.',
  ],
  run: async (context) => {
    const { positionals, options, output } = context;
    const { users: wanted, trustedAddresses } = readPlainAcl(positionals[0]!);
    const dryRun = options.flag('dry-run');
    if (!dryRun) warnOfPlainText(context);
    const warnings = new Set<string>();
    const existing = await withAdmin(options, async ({ access }) => {
      const names = new Set((await access.listUsers()).map(({ name }) => name));
      const missing = dryRun ? [] : wanted.filter(({ name }) => !names.has(name));
      for (const [done, user] of missing.entries()) {
        const change = await access.createUser(user).catch((error: unknown) => {
          if (!isMqError(error)) throw error;
          const progress = `cannot import ${user.name}, after ${counted(done, 'user')}`;
          throw new MqError(error.code, `${progress}: ${error.message}`, { cause: error });
        });
        for (const warning of change.warnings) warnings.add(warning);
      }
      return names;
    });
    const users = wanted.map(({ name, type, acl }) => {
      const result = existing.has(name) ? 'exists' : dryRun ? 'new' : 'created';
      return { name, type, result, acl };
    });
    if (options.flag('json'))
      return printJson(output, { dryRun, users, trustedAddresses, warnings: [...warnings] });
    const rows = users.map(({ name, type, acl, result }) => [name, type, acl.length, result]);
    for (const line of table(['USER', 'TYPE', 'ACL ENTRIES', 'RESULT'], rows)) output.data(line);
    for (const { address, user } of trustedAddresses) {
      const source = user === null ? 'globalWhiteRemoteAddresses' : `whiteRemoteAddress of ${user}`;
      output.data(`not imported: ${address} (${source}); clients there now need credentials`);
    }
    const kept = users.filter(({ result }) => result === 'exists').length;
    const created = counted(users.length - kept, 'user');
    output.data(`${dryRun ? 'would create' : 'created'} ${created}; ${kept} left unchanged`);
    for (const warning of warnings) output.note(`warning: ${warning}`);
    return 0;
  },
};
