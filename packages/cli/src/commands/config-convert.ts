import { createRequire } from 'node:module';
import { basename, resolve } from 'node:path';
import { stringify } from 'yaml';
import { type Command } from '../command.js';

/** The part of the bundle `start-scripts` that this command uses. It contains both servers. */
interface Converter {
  readonly convert: (
    server: 'broker' | 'namesrv',
    path: string,
  ) => Promise<{ readonly settings: object; readonly notes: readonly string[] }>;
}

/** Reads a RocketMQ properties file. Resolves with the settings that it, or its start script, sets. */
export const convert: Converter['convert'] = (server, path) => {
  const bundle = resolve(__dirname, '../bundle/start-scripts.js');
  return (createRequire(__filename)(bundle) as Converter).convert(server, path);
};

/** `raftmq config convert`. */
export const configConvertCommand: Command = {
  positionals: ['FILE'],
  options: {
    for: {
      value: 'SERVER',
      doc: 'broker or namesrv; by default namesrv if the file name starts with "names"',
      choices: ['broker', 'namesrv'],
    },
  },
  notes: [
    'Prints the YAML with which "raftmq broker --config" or "raftmq namesrv --config" behaves like mqbroker or mqnamesrv with FILE. Keys that RaftMQ does not need are listed on stderr.',
  ],
  run: async ({ positionals: [path = ''], options, output }) => {
    const guess = /^names/i.test(basename(path)) ? 'namesrv' : 'broker';
    const server = options.has('for') ? options.choice('for', ['broker', 'namesrv']) : guess;
    const { settings, notes } = await convert(server, path);
    for (const note of notes) output.note(note);
    output.data(`# Converted from ${basename(path)}, for "raftmq ${server} --config".`);
    output.data(stringify(settings).trimEnd());
    return 0;
  },
};
