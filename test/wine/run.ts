/* `npm run wine`: runs one Windows command, and exits with its code. See docs/internals/wine.md. */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasTools } from '../tools.js';
import { Wine, WINE_TOOLS } from './wine.js';

const USAGE = 'usage: npm run wine -- [--node VERSION] [--cwd DIRECTORY] COMMAND...\n';
const POLL_MS = 200;

async function main(args: string[]): Promise<number> {
  const options: Record<string, string> = { '--node': '20', '--cwd': '.' };
  while (args.length > 1 && Object.hasOwn(options, args[0]!))
    options[args.shift()!] = args.shift()!;
  if (args.length === 0 || args[0]!.startsWith('-')) {
    process.stderr.write(USAGE);
    return 2;
  }
  if (!hasTools(WINE_TOOLS)) return 2;
  const wine = new Wine(options['--node']!);
  process.on('exit', () => wine.close());
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
  const program = wine.start(['cmd', '/c', ...args], resolve(options['--cwd']!));
  for (let printed = 0, isLast = false; !isLast; await sleep(POLL_MS)) {
    isLast = program.hasExited();
    const output = program.output();
    process.stdout.write(output.slice(printed));
    printed = output.length;
  }
  return (await program.exitCode) ?? 1;
}

void main(process.argv.slice(2)).then((code) => (process.exitCode = code));
