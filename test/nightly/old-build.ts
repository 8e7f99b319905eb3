import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { runTool } from '../tools.js';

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
