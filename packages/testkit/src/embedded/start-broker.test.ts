import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';

/** Every reading of the clock takes 1 ms, so the start must yield before the broker listens. */
const PROGRAM = `
  const now = performance.now.bind(performance);
  let readings = 0;
  performance.now = () => now() + readings++;
  const { startBroker } = require('@raftmq/testkit');
  startBroker().then((broker) => broker.stop()).then(() => console.log('stopped'));
`;

test('a process stays alive while its broker starts on a slow machine', async () => {
  const run = promisify(execFile);
  const { stdout } = await run(process.execPath, ['-e', PROGRAM], { cwd: __dirname });
  expect(stdout).toBe('stopped\n');
}, 60_000);
