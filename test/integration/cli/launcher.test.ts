import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';
import { CHECKOUT } from '../../checkout.js';

test('the launcher runs when an ES module imports it, as `npm start` does', () => {
  const url = pathToFileURL(join(CHECKOUT, 'packages/cli/bin/raftmq.js')).href;
  const script = `process.argv.push('raftmq', '--help'); await import(${JSON.stringify(url)});`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', script]);
  expect(output.toString()).toContain('topic');
});
