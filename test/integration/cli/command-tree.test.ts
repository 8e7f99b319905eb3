/* Walks the whole command tree: help, examples and shell completion. */
import { describe, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { parseArguments } from '@raftmq/base/arguments';
import { COMMANDS, FAMILIES } from '../../../packages/cli/src/commands/catalog.js';
import { main } from '../../../packages/cli/src/main.js';
import { MemoryOutput } from '../../../packages/cli/src/testing.js';
import { CHECKOUT } from '../../checkout.js';

const root = CHECKOUT;
const launcher = join(root, 'packages/cli/bin/raftmq.js');
const OWN_BUNDLES = ['broker', 'namesrv', 'witness', 'sim', 'chaos'];

/** Runs a command line: in this process if the CLI handles it, otherwise through the launcher. */
async function run(line: string): Promise<{ code: number | null; out: string; err: string }> {
  const words = line.split(' ');
  if (words[0] !== 'init' && words.slice(0, 2).some((word) => OWN_BUNDLES.includes(word))) {
    const child = spawnSync(process.execPath, [launcher, ...words], { encoding: 'utf8' });
    return { code: child.status, out: child.stdout, err: child.stderr };
  }
  const output = new MemoryOutput();
  const code = await main(words, { variables: {}, output, signal: new AbortController().signal });
  return { code, out: output.dataLines.join('\n'), err: output.noteLines.join('\n') };
}

async function complete(line: string): Promise<string[]> {
  const { out } = await run(`__complete ${line}`);
  return out.split('\n').flatMap((one) => (one === '' ? [] : one.split('\t', 1)));
}

test.each(COMMANDS)('$name has help with its summary and one example', async (entry) => {
  const { name, summary, example, load } = entry;
  const help = await run(`${name} -h`);
  expect(help).toMatchObject({ code: 0, err: '' });
  expect(help.out).toMatch(new RegExp(`^Usage: raftmq ${name} `));
  expect(summary).toMatch(/^[A-Z].{5,70}[^.]$/);
  expect(help.out).toContain(`\n\n${summary}\n`);
  expect(
    help.out
      .split('Example:')
      .map((part) => part.trim())
      .slice(1),
  ).toEqual([example]);
  expect(help.out).not.toContain('docs/');
  expect(await run(`help ${name}`)).toEqual(help);
  const [first, second] = name.split(' ');
  expect((await run('-h')).out).toMatch(new RegExp(`(  |, )${first}(,|$)`, 'm'));
  if (second !== undefined)
    expect((await run(`${first} -h`)).out).toMatch(
      new RegExp(`^  ${second}  +${summary.slice(0, 20)}`, 'm'),
    );

  expect(example.startsWith(`raftmq ${name} `)).toBe(true);
  const words = example.slice(`raftmq ${name} `.length).split(' ');
  const flags = words.filter((word) => word.startsWith('--'));
  expect(await complete(`${name} --`)).toEqual(expect.arrayContaining([...flags, '--help']));
  if (load !== undefined)
    expect(parseArguments({ ...entry, ...(await load()) }, words).kind).toBe('run');
});

test('every family has help that lists its commands', async () => {
  const names = COMMANDS.map(({ name }) => name);
  for (const [family = '', child] of names.map((name) => name.split(' '))) {
    if (child === undefined) continue;
    expect(Object.hasOwn(FAMILIES, family)).toBe(!names.includes(family));
    const { code, out } = await run(`${family} -h`);
    expect([code, out]).toEqual([0, expect.stringContaining(`\n  ${child} `)]);
    expect(await complete(`${family} `)).toContain(child);
  }
});

describe('shell completion', () => {
  test.each([
    ['to', ['topic']],
    ['help topic d', ['delete', 'describe']],
    ['topic create t --type F', ['FIFO']],
    ['topic create t --type=F', ['--type=FIFO']],
    ['topic create t --queues ', []],
    ['backup --to ', []],
    ['completion ', ['bash', 'zsh', 'fish']],
    ['broker', ['broker']],
    ['broker --log-format ', ['text', 'json']],
    ['broker --join --node-i', ['--node-id']],
    ['sim --workload r', ['raft', 'replicas', 'recovery']],
    ['chaos --mix network,kill-l', ['network,kill-leader']],
  ])('"%s"', async (line, words) => expect(await complete(line)).toEqual(words));

  test.each(['bash', 'zsh', 'fish'])('has a script for %s', async (shell) => {
    const { code, out } = await run(`completion ${shell}`);
    expect([code, out]).toEqual([0, expect.stringContaining('__complete')]);
  });
});

test('an application that loads @raftmq/client loads neither commander nor yaml', () => {
  const { metafile } = buildSync({
    entryPoints: [join(root, 'packages/client/src/index.ts')],
    bundle: true,
    platform: 'node',
    conditions: ['source'],
    external: ['@node-rs/crc32'],
    metafile: true,
    write: false,
  });
  const inputs = Object.keys(metafile.inputs);
  expect(inputs.filter((path) => path.endsWith('config/config.ts'))).toHaveLength(1);
  expect(inputs.filter((path) => /node_modules\/(commander|yaml)\//.test(path))).toEqual([]);
});
