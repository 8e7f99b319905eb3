/* `npm run soak` and `npm run bench`: runs one program of `programs.ts` by name, or lists them. */
import { spawnSync } from 'node:child_process';
import { say } from '../say.js';
import { hasTools, toolEnv } from '../tools.js';
import { commandOf, PROGRAMS } from './programs.js';

function main(kind: keyof typeof PROGRAMS, name = '', ...args: string[]): number {
  const programs = new Map(Object.entries(PROGRAMS[kind]));
  const program = programs.get(name);
  if (program === undefined) {
    const wantsHelp = ['', '-h', '--help'].includes(name);
    if (!wantsHelp) say(`unknown program "${name}"`);
    say(`Usage: npm run ${kind} -- NAME [ARGS]\n`);
    for (const [key, { summary, source }] of programs)
      say(`  ${key.padEnd(16)}${summary} (test/${source})`);
    return wantsHelp ? 0 : 2;
  }
  if (!hasTools(program.tools ?? [])) return 1;
  return spawnSync(...commandOf(program, args), { env: toolEnv(), stdio: 'inherit' }).status ?? 1;
}

process.exitCode = main(...(process.argv.slice(2) as [keyof typeof PROGRAMS, ...string[]]));
