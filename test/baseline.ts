import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { FORMAT_VERSION_MAX } from '@raftmq/base';
import { CHECKOUT } from './checkout.js';
import { runTool } from './tools.js';

/** An earlier build, whose data and whose messages between nodes this build must understand. */
export interface Baseline {
  readonly name: string;
  readonly commit: string;
  /** The newest one that the build supports. */
  readonly formatVersion: number;
}

/** The build that froze the format, and every release. Upgrade tests start from each of them. */
export const BASELINES: readonly [Baseline, ...Baseline[]] = [
  { name: 'the oldest format', commit: '4edb9e70f', formatVersion: 11 },
];

/** The latest baseline, with which benchmarks compare. */
export const BASELINE_COMMIT = BASELINES.at(-1)!.commit;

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
 * Copies this build, and gives the copy another newest format version, so that processes have an
 * upgrade to finalize.
 *
 * @returns the `raftmq` command of the copy
 */
export function launcherWithFormat(formatVersionMax: number): string {
  const checkout = join(CHECKOUT, '.build', 'jobs', `format-${formatVersionMax}`);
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
    const changed = code.replace(definition(FORMAT_VERSION_MAX), definition(formatVersionMax));
    writeFileSync(join(bundles, name), changed);
  }
  return launcherOf(checkout);
}

/** The `raftmq` command of a built checkout. */
export function launcherOf(checkout: string): string {
  return resolve(checkout, 'packages/cli/bin/raftmq.js');
}
