/* The job of an event must fail when the brokers pause, also after the repetitions. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect } from '@jest/globals';
import { launcherOf } from '../baseline.js';
import { CHECKOUT, compiled } from '../checkout.js';
import { runNode, temporaryDirectory } from '../harness/index.js';
import { say } from '../say.js';
import { SCRATCH } from '../soak/network/machines.js';
import { testWith } from '../with-tools.js';

const TIMEOUT_MS = 1_800_000;
const PAUSE_MS = 8_000;

/** `raftmq bench` makes every broker block its event loop once. It starts its own load afterward. */
const PAUSING_LAUNCHER = `
const { existsSync, writeFileSync } = require('node:fs');
const trigger = '${SCRATCH}/pause';
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
if (process.argv[2] === 'bench') {
  writeFileSync(trigger, '');
  block(${2 * PAUSE_MS});
} else if (process.argv[2] === 'broker') {
  const timer = setInterval(() => {
    if (!existsSync(trigger)) return;
    clearInterval(timer);
    block(${PAUSE_MS});
  }, 100).unref();
}
require((process.argv[1] = ${JSON.stringify(launcherOf(CHECKOUT))}));
`;

testWith(
  'jdk',
  'maven',
  'go',
  'python',
  'keepalived',
  'namespaces',
)(
  'a pause of 8 seconds in the brokers fails the event',
  async () => {
    const build = temporaryDirectory();
    mkdirSync(dirname(launcherOf(build)), { recursive: true });
    writeFileSync(launcherOf(build), PAUSING_LAUNCHER);
    const args = [
      compiled('soak/client-events/main.ts'),
      'saturating-producer',
      '--checkout',
      build,
    ];
    const { code, stdout, stderr } = await runNode(args, TIMEOUT_MS);
    say(stdout + stderr);
    expect(stdout).toMatch(
      /^FAILED saturating-producer: \S+ paused too long in 3 of 3 repetitions$/m,
    );
    expect(code).toBe(1);
  },
  TIMEOUT_MS + 60_000,
);
