import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { environmentName } from '@raftmq/base';
import { brokerSettings } from '@raftmq/broker';
import { namesrvSettings } from '@raftmq/namesrv';

/* Every program knows the environment variables of all of them. `REWRITE=1` updates their list. */

const packages = join(__dirname, '..', '..', 'packages');
const path = join(packages, 'base/src/config/variables.ts');
const LINE_LENGTH_MAX = 120;

/** Variables that the commands read. */
function flagVariables(): string[] {
  return ['cli/src', 'start-scripts/src']
    .flatMap((folder) =>
      readdirSync(join(packages, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
        join(packages, folder, name),
      ),
    )
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
    .map((name) => readFileSync(name, 'utf8'))
    .flatMap((source) => source.match(/(?<=')RAFTMQ_\w+(?=')/g) ?? []);
}

function list(): string {
  const settings = { ...brokerSettings, ...namesrvSettings };
  const names = new Set([...Object.keys(settings).map(environmentName), ...flagVariables()]);
  const lines = [''];
  for (const name of [...names].sort()) {
    const word = name.slice('RAFTMQ_'.length);
    const line = `${lines.at(-1)!} ${word}`.trim();
    if (line.length > LINE_LENGTH_MAX) lines.push(word);
    else lines[lines.length - 1] = line;
  }
  return lines.join('\n');
}

test('the list of environment variables matches the settings tables', () => {
  const source = readFileSync(path, 'utf8');
  const [, written = ''] = /const NAMES = `\n([^`]*)`/.exec(source)!;
  const names = `${list()}\n`;
  if (process.env['REWRITE'] === '1')
    writeFileSync(path, source.replace(`\`\n${written}\``, `\`\n${names}\``));
  else expect(written).toBe(names);
});
