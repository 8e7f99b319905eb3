import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { FORMAT_VERSION_MAX } from '@raftmq/base';
import { CHECKOUT } from './checkout.js';
import { runTool } from './tools.js';

/**
 * The build that upgrade tests start from, and that benchmarks compare with: the last release, or
 * until there is one, the commit that froze the format.
 */
export const BASELINE_COMMIT = '41337cae';

/** The newest format version of the baseline. */
export const BASELINE_FORMAT_VERSION = 8;

/** A built checkout of the baseline: `RAFTMQ_TEST_OLD_BUILD`, or one built from the Git history. */
export function baselineCheckout(): string {
  return process.env['RAFTMQ_TEST_OLD_BUILD'] ?? buildCommit(BASELINE_COMMIT);
}

/**
 * Builds a commit or tag of the Git history.
 *
 * @returns the directory of the built checkout
 */
export function buildCommit(revision: string): string {
  const commit = runTool('git', ['rev-parse', '--short', `${revision}^{commit}`]).trim();
  const cwd = join(CHECKOUT, '.build', 'jobs', commit);
  rmSync(cwd, { recursive: true, force: true });
  mkdirSync(cwd, { recursive: true });
  runTool('git', ['archive', '-o', join(cwd, 'old.tar'), commit]);
  runTool('tar', ['xf', 'old.tar'], { cwd });
  runTool('npm', ['ci', '--ignore-scripts'], { cwd });
  runTool(process.execPath, ['scripts/bundle.mjs'], { cwd });
  return cwd;
}

/**
 * Copies this build, and lets the copy support one more format version, so that processes have an
 * upgrade to finalize.
 *
 * @returns the `raftmq` command of the copy
 */
export function nextFormatLauncher(): string {
  const checkout = join(CHECKOUT, '.build', 'jobs', 'next-format');
  rmSync(checkout, { recursive: true, force: true });
  for (const path of [
    'packages/cli/bin',
    'packages/cli/bundle',
    'packages/cli/package.json',
    'proto',
  ]) {
    cpSync(join(CHECKOUT, path), join(checkout, path), { recursive: true });
  }
  const bundles = join(checkout, 'packages/cli/bundle');
  const definition = (version: number): string => `FORMAT_VERSION_MAX = ${version};`;
  for (const name of readdirSync(bundles).filter((one) => one.endsWith('.js'))) {
    const code = readFileSync(join(bundles, name), 'utf8');
    const raised = code.replace(definition(FORMAT_VERSION_MAX), definition(FORMAT_VERSION_MAX + 1));
    writeFileSync(join(bundles, name), raised);
  }
  return launcherOf(checkout);
}

/** The `raftmq` command of a built checkout. */
export function launcherOf(checkout: string): string {
  return resolve(checkout, 'packages/cli/bin/raftmq.js');
}
