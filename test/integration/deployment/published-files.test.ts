/* What users install. The container image is the npm package of the CLI. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { runNode, temporaryDirectory } from '../../harness/index.js';
import { runTool } from '../../tools.js';

const BUNDLES = [
  'THIRD-PARTY-NOTICES.txt',
  'adapted-rocksdb',
  'archive-worker.js',
  'aws-client.js',
  'broker.js',
  'console-web',
  'console.js',
  'main.js',
  'namesrv.js',
  'start-scripts.js',
  'v8-tuning.js',
  'witness.js',
];

test.each([
  ['the npm package', ['scripts/pack.mjs', '--as-built', '--only', 'cli', '--out']],
  ['the release archive', ['scripts/release-archive.mjs']],
])('%s has neither the simulator nor the chaos test', async (_name, script) => {
  const cwd = temporaryDirectory();
  runTool(process.execPath, [...script, cwd]);
  runTool('tar', ['-xzf', readdirSync(cwd)[0]!, '--strip-components=1'], { cwd });
  expect(readdirSync(join(cwd, 'bundle')).sort()).toEqual(BUNDLES);
  for (const name of ['sim', 'chaos'])
    expect(await runNode([join(cwd, 'bin', 'raftmq.js'), name])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`unknown command "${name}"`),
    });
});
