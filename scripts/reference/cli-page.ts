import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { COMMANDS } from '../../packages/cli/src/commands/catalog.js';
import { main } from '../../packages/cli/src/main.js';
import { MemoryOutput } from '../../packages/cli/src/testing.js';
import { CHECKOUT } from './checkout.js';
import { code, page, pageHead, prose, table } from './markdown.js';

/** Options that several commands have. The page shows each set once, from the help of `command`. */
const SHARED_OPTIONS = [
  {
    title: 'Connection options',
    command: 'topic list',
    only: /^--(context|namesrv|endpoints|user|password-file|tls\S*|insecure) /,
  },
  { title: 'Cluster secret option', command: 'topic list', only: /^--cluster-secret-file / },
  {
    title: 'Options for two clusters',
    command: 'mirror',
    only: /^--((from-|to-)?(context|user|password-file|tls\S*|insecure)) /,
  },
  { title: 'Options for the old cluster', command: 'migrate restore', only: /^--from-/ },
  { title: 'Migration options', command: 'migrate plan', only: /^--(except|accept) / },
  { title: 'S3 options', command: 'backup', only: /^--s3-/ },
  { title: 'ACL options', command: 'acl grant', only: /^--(role|topic|group|resource|actions) / },
  { title: 'Dead letter options', command: 'dlq list', only: /^--(filter|reason|from|through) / },
  {
    title: 'Benchmark options',
    command: 'bench produce',
    only: /^--(topics|queues|protocol|headers|watch|json) /,
  },
];
/** Flags that the conventions explain. A command names them in its usage line. */
const CONVENTIONAL_FLAGS = [
  '--json print JSON instead of text',
  '--yes do not show what is lost, and do not ask; required outside a terminal',
];
const LIST = new Intl.ListFormat('en');
const HELP_FLAG = '-h, --help show this help';
/** An option with its description, which can continue on further lines. */
const OPTION = /^ {2}-.*\n(?: {3,}\S.*\n)*/gm;
const EMPTY_SECTION = /^(?:\w+ o|O)ptions:\n(?:\n|$(?![^]))/gm;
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

/** Wrapping differs between commands, so options are compared without it. */
const unwrap = (option: string): string => option.trim().replace(/\s+/g, ' ');

const optionsIn = (help: string): string[] => (help.match(OPTION) ?? []).map(unwrap);

const without = (help: string, options: readonly string[]): string =>
  help.replace(OPTION, (option) => (options.includes(unwrap(option)) ? '' : option));

export async function cliPage(): Promise<string> {
  const helps = await Promise.all(COMMANDS.map(helpOf));
  const shared = SHARED_OPTIONS.map(({ title, command, only }) => {
    const help = helps[COMMANDS.findIndex(({ name }) => name === command)]!;
    const text = help
      .match(OPTION)!
      .filter((option) => only.test(unwrap(option)))
      .join('');
    const link = `[${title.replace(/^[A-Z](?=[a-z])/, (first) => first.toLowerCase())}](#${title.toLowerCase().replaceAll(' ', '-')})`;
    return { title, text, link, options: optionsIn(text) };
  });
  const commands = COMMANDS.flatMap(({ name, heading, summary }, index) => {
    const help = `${helps[index]!}\n`;
    const options = optionsIn(help);
    const sets = shared.filter((set) => set.options.every((option) => options.includes(option)));
    const flags = CONVENTIONAL_FLAGS.filter((flag) => options.includes(flag));
    const lead = [
      `${prose(summary)}.`,
      ...(sets.length > 0 ? [`Takes ${LIST.format(sets.map(({ link }) => `the ${link}`))}.`] : []),
      ...(SETTINGS.test(help) ? ['Takes each of its [settings](settings.md) as a flag.'] : []),
    ];
    const omitted = [HELP_FLAG, ...flags, ...sets.flatMap((set) => set.options)];
    const rest = without(help.replace(`${summary}\n\n`, '').replace(SETTINGS, ''), omitted)
      .replace(EMPTY_SECTION, '')
      .replace(/^Usage: .*/m, (usage) =>
        [usage, ...flags.map((flag) => `[${flag.split(' ')[0]!}]`)].join(' '),
      );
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
      '- Every command takes `-h` or `--help`.',
      '- Data goes to standard output, and progress and errors go to standard error. With `--json`, a command prints JSON instead of text.',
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
    ...shared.flatMap(({ title, text }) => [`### ${title}`, block(`Options:\n${text}`)]),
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
