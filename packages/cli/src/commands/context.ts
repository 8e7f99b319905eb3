import { resolve } from 'node:path';
import { type Command, JSON_OPTION, printChange, printJson, UsageError } from '../command.js';
import { CONTEXT_OPTIONS, disabledContextWarnings, tlsOf } from '../connection.js';
import {
  checkContextName,
  contextNamed,
  contextsPath,
  readContexts,
  writeContexts,
} from '../contexts.js';
import { table } from '../output.js';
import { readPassword, readPasswordFile } from '../password-input.js';

/** `raftmq context set`. */
export const contextSetCommand: Command = {
  positionals: ['NAME'],
  options: {
    // Only flags are saved, so defaults and variables do not apply.
    ...Object.fromEntries(
      Object.entries(CONTEXT_OPTIONS).map(([name, { default: _default, env: _env, ...spec }]) => [
        name,
        spec,
      ]),
    ),
    'no-password': { doc: 'save no password; commands then read RAFTMQ_PASSWORD' },
    ...JSON_OPTION,
  },
  notes: [
    'With --user and without --password-file, the command reads the password from standard input and saves it in a file that only you can read. An existing context is replaced.',
  ],
  isOffline: true,
  run: async ({ positionals: [name = ''], options, output, variables }) => {
    checkContextName(name);
    if (!options.has('endpoints') && !options.has('namesrv'))
      throw new UsageError(
        'a context needs the address of a cluster: add --endpoints or --namesrv',
      );
    tlsOf(options);
    const context: Record<string, string> = {};
    for (const [flag, { value }] of Object.entries(CONTEXT_OPTIONS))
      if (options.has(flag))
        context[flag] = value === 'FILE' ? resolve(options.text(flag)) : options.text(flag);
    if (options.has('password-file')) {
      options.required('user');
      readPasswordFile(options.text('password-file'));
    } else if (options.has('user') && !options.flag('no-password'))
      context['password'] = await readPassword(`Password of ${options.text('user')}: `);
    const contexts = readContexts(variables);
    contexts.byName.set(name, context);
    writeContexts(variables, contexts);
    const path = contextsPath(variables);
    printChange({ options, output }, `saved context ${name} in ${path}`, { context: name, path });
    if (contexts.current !== name)
      output.note(`Add --context ${name} to a command, or run "raftmq context use ${name}".`);
    return 0;
  },
};

/** `raftmq context use`. */
export const contextUseCommand: Command = {
  positionals: ['[NAME]'],
  options: { none: { doc: 'use no context by default' }, ...JSON_OPTION },
  notes: [
    'The current context applies to commands that are given no --context and no address, neither by a flag nor by a variable.',
  ],
  run: ({ positionals: [name = null], options, output, variables }) => {
    if ((name === null) !== options.flag('none'))
      throw new UsageError('give either the name of a context or --none');
    const contexts = readContexts(variables);
    if (name !== null) contextNamed(contexts, name);
    writeContexts(variables, { ...contexts, current: name });
    const sentence = name === null ? 'no context is current' : `the current context is ${name}`;
    printChange(
      { options, output },
      sentence,
      { current: name },
      disabledContextWarnings(variables),
    );
    return Promise.resolve(0);
  },
};

/** `raftmq context list`. */
export const contextListCommand: Command = {
  positionals: [],
  options: JSON_OPTION,
  run: ({ options, output, variables }) => {
    const { current, byName } = readContexts(variables);
    const contexts = [...byName].map(([name, { password: _password, ...flags }]) => ({
      name,
      flags,
    }));
    if (options.flag('json')) return Promise.resolve(printJson(output, { current, contexts }));
    const rows = contexts.map(({ name, flags }) => [
      name === current ? '*' : '',
      name,
      flags['endpoints'] ?? flags['namesrv'] ?? '',
      flags['user'] ?? '-',
      Object.keys(flags).some((flag) => /^(tls|insecure)/.test(flag)) ? 'yes' : 'no',
    ]);
    if (rows.length === 0) output.note('There are no contexts. Run "raftmq context set --help".');
    else
      for (const line of table(['CURRENT', 'NAME', 'ADDRESSES', 'USER', 'TLS'], rows))
        output.data(line);
    return Promise.resolve(0);
  },
};

/** `raftmq context delete`. */
export const contextDeleteCommand: Command = {
  positionals: ['NAME'],
  options: JSON_OPTION,
  run: ({ positionals: [name = ''], options, output, variables }) => {
    const contexts = readContexts(variables);
    contextNamed(contexts, name);
    contexts.byName.delete(name);
    if (contexts.current === name) contexts.current = null;
    writeContexts(variables, contexts);
    printChange({ options, output }, `deleted context ${name}`, { deleted: name });
    return Promise.resolve(0);
  },
};
