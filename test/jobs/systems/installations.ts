/* RaftMQ as users install it, in temporary directories. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryDirectory } from '../../harness/index.js';
import { runTool } from '../../tools.js';

/** Writes the release archive of a platform, such as `windows-x64`, and returns its path. */
export function buildArchive(directory: string, platform: string): string {
  return runTool(process.execPath, ['scripts/release-archive.mjs', directory, platform]).trim();
}

/** Unpacks the release archive for Linux, and returns its directory. */
export function installArchive(arch: 'x64' | 'arm64'): string {
  const cwd = temporaryDirectory();
  runTool('tar', ['-xzf', buildArchive(cwd, `linux-${arch}`), '--strip-components=1'], { cwd });
  return cwd;
}

/** Installs the npm package of the CLI without running any script, and returns its directory. */
export function installPackage(): string {
  const cwd = temporaryDirectory();
  runTool(process.execPath, ['scripts/pack.mjs', '--as-built', '--only', 'cli', '--out', cwd]);
  const options = ['--global', '--prefix', cwd, '--ignore-scripts', '--prefer-offline'];
  runTool('npm', ['install', ...options, `./${readdirSync(cwd)[0]!}`], { cwd });
  return join(cwd, 'lib', 'node_modules', '@raftmq', 'cli');
}
