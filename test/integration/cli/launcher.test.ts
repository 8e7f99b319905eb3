import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';
import { CHECKOUT } from '../../checkout.js';

const url = pathToFileURL(join(CHECKOUT, 'packages/cli/bin/raftmq.js')).href;

test('the launcher runs when an ES module imports it, as `npm start` does', () => {
  const script = `process.argv.push('raftmq', '--help'); await import(${JSON.stringify(url)});`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', script]);
  expect(output.toString()).toContain('topic');
});

test('a command exits only when a pipe has taken all of its output', () => {
  const script = `import(${JSON.stringify(url)});
    process.argv.push('raftmq', '--version');
    process.stdout.write(Buffer.alloc(200_000_000));`;
  const output = execFileSync(process.execPath, ['--eval', script], { maxBuffer: Infinity });
  expect(output.toString('latin1', 200_000_000)).toMatch(/^raftmq \d/);
});
