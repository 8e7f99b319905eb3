/*
 * Runs every soak and benchmark program. They share one file, so that they run sequentially: several
 * of them measure latency. Their output is kept in `.build/nightly/`.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { CHECKOUT, compiled } from '../checkout.js';
import { runNode, startCluster } from '../harness/index.js';
import { toolEnv } from '../tools.js';
import { testWith } from '../with-tools.js';
import { commandOf, PROGRAMS, type Program } from './programs.js';

const LOGS = join(CHECKOUT, '.build', 'nightly');
const MAX_RUN_MS = 3_600_000;

async function run(program: Program, log: string): Promise<void> {
  const cluster = program.needsEndpoint === true ? await startCluster({ dev: true }) : null;
  const args = program.nightlyArgs?.split(' ') ?? [];
  if (cluster !== null) args.push('--endpoint', cluster.node(0).grpc);
  mkdirSync(LOGS, { recursive: true });
  const fd = openSync(log, 'w');
  try {
    const child = spawn(...commandOf(program, args), {
      env: toolEnv(),
      stdio: ['ignore', fd, fd],
      timeout: MAX_RUN_MS,
    });
    const [code, signal] = await once(child, 'exit');
    if (code !== 0)
      throw new Error(`exit code ${code ?? signal}:\n${readFileSync(log, 'utf8').slice(-4_000)}`);
  } finally {
    closeSync(fd);
    await cluster?.stop();
  }
}

test('`npm run bench` lists the programs, rejects an unknown name, and forwards arguments', async () => {
  const bench = (...args: string[]) => runNode([compiled('nightly/run.ts'), 'bench', ...args]);
  expect(await bench()).toMatchObject({ code: 0, stdout: expect.stringContaining('redelivery') });
  expect(await bench('unknown')).toMatchObject({ code: 2 });
  expect(await bench('timers', '--wrong')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('--wrong'),
  });
});

describe.each(Object.entries(PROGRAMS))('%s', (kind, programs) => {
  for (const [name, program] of Object.entries(programs)) {
    testWith(...(program.tools ?? []))(
      `${name}: ${program.summary}`,
      () => run(program, join(LOGS, `${kind}-${name}.log`)),
      MAX_RUN_MS + 300_000,
    );
  }
});
