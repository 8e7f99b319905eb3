import { expect, test } from '@jest/globals';
import { buildSync } from 'esbuild';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';

const TUNER = join(CHECKOUT, 'packages/base/src/v8-tuning.ts');
const LAUNCHER = join(CHECKOUT, 'packages/cli/bin/raftmq.js');

/** Optimizes a function for a class, and collects five times while the class has no instance. */
const PROGRAM = `
class Call { constructor(size) { this.size = size; } }
const sizeOf = (call) => call.size;
function optimize() {
  %PrepareFunctionForOptimization(sizeOf);
  for (let size = 0; size < 20; size++) sizeOf(new Call(size));
  %OptimizeFunctionOnNextCall(sizeOf);
  sizeOf(new Call(0));
}
(async () => {
  optimize();
  const garbage = new WeakRef(new Array(1_000_000).fill(0));
  for (let round = 0; round < 5; round++) {
    await new Promise((resolve) => setTimeout(resolve, 1));
    await module.exports.collectKeepingCode();
  }
  const isOptimized = %ActiveTierIsTurbofan(sizeOf);
  console.log(JSON.stringify({ isOptimized, isFreed: garbage.deref() === undefined }));
})();
`;

test('the collection of an idle broker frees garbage, keeps optimized code and prints nothing', () => {
  const [tuner] = buildSync({ entryPoints: [TUNER], format: 'cjs', write: false }).outputFiles;
  const { stdout, stderr } = spawnSync(process.execPath, ['--allow-natives-syntax', '-'], {
    input: tuner!.text + PROGRAM,
    encoding: 'utf8',
  });
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual({ isOptimized: true, isFreed: true });
});

test.each([
  ['broker', {}, false],
  ['broker', { RAFTMQ_NO_V8_TUNING: '1' }, true],
  ['namesrv', {}, true],
])("V8's memory reducer in `raftmq %s` with %j runs: %s", (program, variables, runs) => {
  // Without the launcher's flag, the reducer is due at once. The process stays for its timer.
  const flags = ['--trace-gc-verbose', '--gc-memory-reducer-start-delay-ms=1'];
  const { stdout } = spawnSync(process.execPath, [...flags, '-', program, '--help'], {
    env: { ...process.env, ...variables },
    input: `process.exit = () => setTimeout(() => {}, 2000); require(${JSON.stringify(LAUNCHER)});`,
    encoding: 'utf8',
  });
  expect(stdout).toContain(`raftmq ${program}`);
  expect(stdout.includes('Memory reducer:')).toBe(runs);
});
