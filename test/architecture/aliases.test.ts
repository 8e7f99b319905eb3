/* Every former name of a setting still works. `command-tree.test.ts` covers the other aliases. */
import { afterAll, describe, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { environmentName, flagName, type SettingsTable, unknownVariables } from '@raftmq/base';
import { readCommandLine } from '@raftmq/base/command-line';
import { brokerSettings } from '@raftmq/broker';
import { namesrvSettings } from '@raftmq/namesrv';
import { SETTING_ALIASES } from '../../packages/base/src/config/aliases.js';

const directory = mkdtempSync(join(tmpdir(), 'raftmq-aliases-'));
afterAll(() => rmSync(directory, { recursive: true }));

function configFlag(content: string): string[] {
  const path = join(directory, 'config.yaml');
  writeFileSync(path, content);
  return ['--config', path];
}

describe.each(Object.entries(SETTING_ALIASES))('setting %s, now %s', (former, current) => {
  const table: SettingsTable = current in brokerSettings ? brokerSettings : namesrvSettings;
  const setting = table[current]!;
  const usual = String(setting.default);
  const other =
    typeof setting.default === 'number'
      ? setting.range.split(' .. ').find((bound) => bound !== usual)!
      : setting.kind === 'flag'
        ? String(setting.default !== true)
        : `${usual}2`;
  const [formerFlag, currentFlag] = [`--${flagName(former)}`, `--${flagName(current)}`];
  const [formerVariable, currentVariable] = [environmentName(former), environmentName(current)];
  const parse = (argv: string[], environment = {}) =>
    readCommandLine('broker', table, argv, environment);
  const read = (argv: string[], environment = {}): unknown => {
    const result = parse(argv, environment);
    return result.kind === 'run' && String(result.settings[current]);
  };

  test('works as a flag, as a variable and as a file key', () => {
    expect(table).not.toHaveProperty(former);
    expect(read([formerFlag, other])).toBe(other);
    expect(read([], { [formerVariable]: other })).toBe(other);
    expect(read(configFlag(`${former}: ${other}`))).toBe(other);
    expect(unknownVariables({ [formerVariable]: other })).toEqual([]);
  });

  test('both names in one source must agree; a flag still overrides a variable', () => {
    const conflict = 'two different values';
    expect(read([formerFlag, other, currentFlag, other])).toBe(other);
    expect(() => read([formerFlag, other, currentFlag, usual])).toThrow(conflict);
    expect(() => read([], { [formerVariable]: other, [currentVariable]: usual })).toThrow(conflict);
    expect(() => read(configFlag(`${former}: ${other}\n${current}: ${usual}`))).toThrow(conflict);
    expect(read([formerFlag, other], { [currentVariable]: usual })).toBe(other);
  });

  test('is not shown in help', () => {
    const help = parse(['--help']);
    const words = help.kind === 'print' ? help.text.split(/[^\w-]+/) : [];
    expect(words).toContain(currentFlag);
    expect(words).not.toContain(formerFlag);
    expect(words).not.toContain(formerVariable);
  });
});
