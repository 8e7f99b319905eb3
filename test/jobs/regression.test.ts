/* The regression benchmark must fail when the brokers become slower. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { CHECKOUT, compiled } from '../checkout.js';
import { runNode } from '../harness/index.js';
import { launcherOf } from '../baseline.js';

const TIMEOUT_MS = 900_000;
/** For each millisecond of CPU time that a process uses, it wastes this many more. */
const SLOWDOWN = 0.6;

const SLOW_DOWN = `
const usedUs = () => process.cpuUsage().user + process.cpuUsage().system;
let lastUs = usedUs();
setInterval(() => {
  const endUs = usedUs() + ${SLOWDOWN} * (usedUs() - lastUs);
  while ((lastUs = usedUs()) < endUs);
}, 20).unref();
`;

const directory = mkdtempSync(join(tmpdir(), 'raftmq-slow-'));
afterAll(() => rmSync(directory, { recursive: true }));

/** Writes a `raftmq` command that is this build, except that it is slower. */
function writeSlowBuild(): void {
  mkdirSync(dirname(launcherOf(directory)), { recursive: true });
  writeFileSync(
    launcherOf(directory),
    `${SLOW_DOWN}
    require((process.argv[1] = ${JSON.stringify(launcherOf(CHECKOUT))}));`,
  );
}

test(
  'an injected slowdown fails the regression benchmark',
  async () => {
    writeSlowBuild();
    const flags = ['--base', CHECKOUT, '--candidate', directory, '--loads=sdk-send', '--rounds=5'];
    expect(await runNode([compiled('bench/regression.ts'), ...flags], TIMEOUT_MS)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^FAILED sdk-send: ratio [\d.]+, then [\d.]+/m),
    });
  },
  TIMEOUT_MS + 60_000,
);
