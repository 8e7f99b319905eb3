import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { root } from './sources.js';

test('the generated types match the .proto files', () => {
  const { status, stderr } = spawnSync(process.execPath, ['scripts/proto-types.mjs', '--check'], {
    cwd: root,
    encoding: 'utf8',
  });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
}, 60_000);
