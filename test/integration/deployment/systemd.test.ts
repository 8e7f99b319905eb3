/* Keeps the systemd units, their example files and docs/operate/install.md consistent. */
import { describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';

const FOLDER = join(CHECKOUT, 'deploy', 'systemd');
const LAUNCHER = join(CHECKOUT, 'packages', 'cli', 'bin', 'raftmq.js');
const GUIDE = readFileSync(join(CHECKOUT, 'docs', 'operate', 'install.md'), 'utf8');
const FILES = readdirSync(FOLDER);
const UNITS = FILES.filter((name) => name.endsWith('.service'));

const read = (name: string): string => readFileSync(join(FOLDER, name), 'utf8');

/** The `NAME=VALUE` lines of a unit or an environment file, without quotes. */
function assignmentsOf(name: string): Record<string, string | undefined> {
  const lines = [...read(name).matchAll(/^(\w+)="?(.*?)"?$/gm)];
  return Object.fromEntries(lines.map(([, key, value]) => [key!, value]));
}

/** The unit's `raftmq` command line, as written in `ExecStart`. */
const commandOf = (unit: string): string =>
  assignmentsOf(unit)['ExecStart']!.replace('/usr/bin/env ', '');

/** Runs the command of a unit, with the example files in place of `/etc/raftmq`. */
function run(unit: string, flag: string): { args: string[]; stdout: string } {
  const file = assignmentsOf(unit)['EnvironmentFile']?.replace('/etc/raftmq/', '');
  const env = file === undefined ? {} : assignmentsOf(file);
  const args = commandOf(unit)
    .replace(/\$\{?(\w+)\}?/g, (_, name: string) => env[name] ?? `unset:${name}`)
    .split(' ')
    .slice(1)
    .map((word) => word.replace('/etc/raftmq', FOLDER));
  const options = { env, encoding: 'utf8' } as const;
  return { args, stdout: execFileSync(process.execPath, [LAUNCHER, ...args, flag], options) };
}

/** The files that the guide installs into `directory`. */
function installedInto(directory: string): string[] {
  const commands = [...GUIDE.matchAll(/^install -m \d+ (?:-g \w+ )?(.*) (\S+)$/gm)];
  return commands.filter(([, , to]) => to === directory).flatMap(([, files]) => files!.split(' '));
}

describe('the install guide', () => {
  test('installs every unit, and every file that a unit or its configuration names', () => {
    expect(installedInto('/etc/systemd/system/').sort()).toEqual(UNITS);
    const named = FILES.flatMap((name) => [...read(name).matchAll(/\/etc\/raftmq\/([\w.-]+)/g)]);
    expect(new Set(installedInto('/etc/raftmq/'))).toEqual(new Set(named.map(([, file]) => file)));
  });

  test.each(FILES.filter((name) => !UNITS.includes(name)))('shows %s as it is shipped', (name) => {
    expect(GUIDE).toContain(read(name));
  });

  test.each(['broker', 'namesrv'])('shows the command and the variables of the %s', (name) => {
    const unit = `../../packages/cli/templates/raftmq-${name}.service`;
    expect(GUIDE).toContain(`\n${commandOf(unit)}\n`);
    for (const variable of assignmentsOf(unit)['Environment']?.split(' ') ?? [])
      expect(GUIDE).toContain(`| \`${variable}\``);
  });
});

describe('the units', () => {
  test('the mirror gets all its variables, and only flags that it has', () => {
    const { args, stdout: help } = run('raftmq-mirror.service', '--help');
    expect(args.filter((word) => word.startsWith('unset:'))).toEqual([]);
    for (const flag of args.filter((word) => word.startsWith('--')))
      expect(help).toContain(`  ${flag} `);
  });
});
