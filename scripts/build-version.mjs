// The version of a build: the version in package.json, and the commit unless the build is a release.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.mjs';

/** The version in package.json, which also names the packages and the chart. */
export const packageVersion = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version;

/** @returns the output of a Git command; null if it fails, or if this is not a Git checkout */
function git(...args) {
  if (!existsSync(join(root, '.git'))) return null;
  const { status, stdout } = spawnSync('git', ['--no-optional-locks', ...args], {
    cwd: root,
    encoding: 'utf8',
  });
  return status === 0 ? stdout.trim() : null;
}

/**
 * `1.2.3` at the tag v1.2.3, otherwise `1.2.3+gCOMMIT`. Uncommitted changes add `.dirty`, and a
 * build without Git is `1.2.3+unknown`.
 */
export function buildVersion() {
  const commit = git('rev-parse', '--short=12', 'HEAD');
  if (commit === null) return `${packageVersion}+unknown`;
  if (git('status', '--porcelain', '--untracked-files=no') !== '')
    return `${packageVersion}+g${commit}.dirty`;
  const tags = git('tag', '--points-at', 'HEAD')?.split('\n') ?? [];
  return tags.includes(`v${packageVersion}`) ? packageVersion : `${packageVersion}+g${commit}`;
}
