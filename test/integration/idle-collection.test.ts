import { expect, test } from '@jest/globals';
import { buildSync } from 'esbuild';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

const TUNER = join(__dirname, '../../packages/broker/src/node/operations/gc-tuner.ts');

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
