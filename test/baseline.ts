import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CHECKOUT } from './checkout.js';
import { runTool } from './tools.js';

/** The build that upgrade tests start from, and that the regression benchmark compares with. */
export const BASELINE_COMMIT = '63d74794';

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
  const cwd = join(CHECKOUT, '.build', 'nightly', commit);
  rmSync(cwd, { recursive: true, force: true });
  mkdirSync(cwd, { recursive: true });
  runTool('git', ['archive', '-o', join(cwd, 'old.tar'), commit]);
  runTool('tar', ['xf', 'old.tar'], { cwd });
  runTool('npm', ['ci', '--ignore-scripts'], { cwd });
  runTool(process.execPath, ['scripts/bundle.mjs'], { cwd });
  return cwd;
}

/** The `raftmq` command of a built checkout. */
export function launcherOf(checkout: string): string {
  return resolve(checkout, 'packages/cli/bin/raftmq.js');
}
