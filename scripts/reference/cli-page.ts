import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { COMMANDS } from '../../packages/cli/src/commands/catalog.js';
import { main } from '../../packages/cli/src/main.js';
import { MemoryOutput } from '../../packages/cli/src/testing.js';
import { CHECKOUT } from './checkout.js';
import { code, page, pageHead, prose, table } from './markdown.js';

const CONNECTION_OPTIONS = /^Connection options:\n(.+\n)+\n/m;
/** The sections between the options and the notes of a server. Settings have their own page. */
const SETTINGS = /(?<=^ {2}--print-config(?:.+\n)+\n)[^]*?(?=^A flag overrides)/m;

async function helpOf({ name, load }: (typeof COMMANDS)[number]): Promise<string> {
  const words = [...name.split(' '), '--help'];
  if (load === undefined) {
    const launcher = join(CHECKOUT, 'packages/cli/bin/raftmq.js');
    return execFileSync(process.execPath, [launcher, ...words], { encoding: 'utf8' });
  }
  const output = new MemoryOutput();
  await main(words, { variables: {}, output, signal: new AbortController().signal });
  return output.dataLines.join('\n');
}

const block = (text: string): string => `\`\`\`text\n${text.trim()}\n\`\`\``;

export async function cliPage(): Promise<string> {
  const helps = await Promise.all(COMMANDS.map(helpOf));
  const connection = CONNECTION_OPTIONS.exec(
    helps.find((h) => h.includes('raftmq topic list'))!,
  )![0];
  const commands = COMMANDS.flatMap(({ name, heading, summary }, index) => {
    const help = helps[index]!;
    const lead = [
      `${prose(summary)}.`,
      ...(help.includes(connection)
        ? ['Takes the [connection options](#connection-options).']
        : []),
      ...(SETTINGS.test(help) ? ['Takes each of its [settings](settings.md) as a flag.'] : []),
    ];
    const rest = help.replace(`${summary}\n\n`, '').replace(connection, '').replace(SETTINGS, '');
    return [
      ...(heading === COMMANDS[index - 1]?.heading ? [] : [`## ${heading}`]),
      `### raftmq ${name}`,
      lead.join(' '),
      block(rest),
    ];
  });
  return page(
    pageHead('Command line', 'the help of each command'),
    'The `raftmq` command runs the servers and manages a cluster. In a checkout, run it as `npx raftmq`. While `raftmq dev` runs in another terminal, try:',
    '```sh\nraftmq topic create greetings\nraftmq message send --topic greetings --key first --body hello\nraftmq message query --topic greetings --key first\nraftmq raft status\n```',
    '## Conventions',
    [
      '- Data goes to standard output, and progress and errors go to standard error. Commands that print data take `--json`.',
      '- A command that destroys data first shows what would be lost, and asks you to type `yes`. Outside a terminal, it changes nothing and exits with code 2, unless you add `--yes`.',
      '- A flag overrides its environment variable.',
      '- A duration is a number with `ms`, `s`, `m`, `h` or `d`.',
      '- A time is ISO 8601 (`2026-01-31T12:00:00Z`), `@` followed by Unix milliseconds, or a duration before now (`30m`).',
    ].join('\n'),
    table(
      ['Exit code', 'Meaning'],
      [
        ['0', 'The command succeeded.'],
        ['1', 'The command failed. The last line gives the reason; see [error codes](errors.md).'],
        ['2', 'The command line or a setting is invalid.'],
        ['3', '`raftmq doctor` found something that needs attention.'],
        ['70', 'An internal assertion failed. Report it as a bug.'],
      ],
    ),
    '### Connection options',
    block(connection),
    '### Shell completion',
    'Add one line to the startup file of your shell.',
    table(
      ['File', 'Line'],
      [
        [code('~/.bashrc'), code('source <(raftmq completion bash)')],
        [`${code('~/.zshrc')}, after ${code('compinit')}`, code('source <(raftmq completion zsh)')],
        [code('~/.config/fish/config.fish'), code('raftmq completion fish | source')],
      ],
    ),
    '### The ready file',
    '`raftmq dev --ready-file FILE` writes the addresses of the cluster when every broker group has a leader, and again when a node restarts. The file is replaced atomically, so a script can wait for it to exist.',
    `\`\`\`json
{
  "namesrv": ["127.0.0.1:9876"],
  "endpoints": "127.0.0.1:8081;127.0.0.1:8082;127.0.0.1:8083",
  "nodes": [
    {
      "kind": "broker", "group": "broker-a", "id": 0, "pid": 4712,
      "grpc": "127.0.0.1:8081", "remoting": "127.0.0.1:10911",
      "metrics": "127.0.0.1:5557", "dataDir": "/data/broker-a-0"
    }
  ]
}
\`\`\``,
    ...commands,
  );
}
