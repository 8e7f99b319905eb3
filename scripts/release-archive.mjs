// node scripts/release-archive.mjs DIRECTORY [PLATFORM]: writes a release archive from the existing
// build output, and prints its path. It is for this machine, or for one of `PLATFORMS`.
// The archive is the CLI package together with its dependencies in the versions of package-lock.json,
// so it runs without npm and without a network.
import { execSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { PLATFORMS, tarGzOf, zipOf } from './archive-formats.mjs';
import { packageVersion } from './build-version.mjs';
import { root } from './run.mjs';

const [directory = '.', wanted] = process.argv.slice(2);
if (wanted !== undefined && !Object.hasOwn(PLATFORMS, wanted)) {
  console.error(`unknown platform "${wanted}": give one of ${Object.keys(PLATFORMS).join(', ')}`);
  process.exit(2);
}
const ownTarget = `${process.platform}-${process.arch}`;
const target = PLATFORMS[wanted] ?? ownTarget;
const platform = Object.keys(PLATFORMS).find((one) => PLATFORMS[one] === target) ?? target;
const [os, cpu] = target.split('-');
const top = `raftmq-${packageVersion}`;
const cli = join(root, 'packages', 'cli');
const manifest = JSON.parse(readFileSync(join(cli, 'package.json'), 'utf8'));
const included = manifest.files.filter((file) => !file.startsWith('!'));
const files = [];
const CLI_ONLY = '--workspace @raftmq/cli --omit dev';

/** The RocksDB binding has binaries for 13 platforms, each also for the Bare runtime. */
const isForeignBinary = (path) =>
  path.endsWith('.bare') || (basename(dirname(path)) === 'prebuilds' && basename(path) !== target);

/** Adds a file or a directory as `name`. A script is executable, also if Windows builds the archive. */
function add(path, name) {
  if (isForeignBinary(path) || manifest.files.includes(`!${name}`)) return;
  if (statSync(path).isFile()) {
    const bytes = readFileSync(path);
    const mode = bytes.toString('latin1', 0, 2) === '#!' ? 0o755 : 0o644;
    files.push({ name: `${top}/${name}`, mode, bytes });
  } else
    for (const child of readdirSync(path).sort())
      if (child !== 'node_modules') add(join(path, child), `${name}/${child}`);
}

/** Installs the dependencies for another platform in a temporary directory, and returns its path. */
function installForeign() {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-archive-'));
  process.on('exit', () => rmSync(cwd, { recursive: true }));
  const workspaces = readdirSync(join(root, 'packages')).map(
    (one) => `packages/${one}/package.json`,
  );
  for (const file of ['package.json', 'package-lock.json', ...workspaces])
    cpSync(join(root, file), join(cwd, file));
  const system = `--os ${os} --cpu ${cpu}${os === 'linux' ? ' --libc glibc' : ''}`;
  const quiet = '--ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error';
  execSync(`npm ci ${CLI_ONLY} ${system} ${quiet}`, { cwd });
  return cwd;
}

/** The directories of the packages that the bundles load at run time, relative to `cwd`. */
function dependencies(cwd) {
  return execSync(`npm ls ${CLI_ONLY} --all --parseable`, { cwd, encoding: 'utf8' })
    .trim()
    .split(/\r?\n/)
    .map((path) => relative(cwd, path).replaceAll(sep, '/'))
    .filter((path) => path !== '' && !path.endsWith('@raftmq/cli'));
}

const shared = ['LICENSE', 'NOTICE', 'proto'];
for (const file of new Set([...shared, 'README.md', ...included]))
  add(join(shared.includes(file) ? root : cli, file), file);
const installed = target === ownTarget ? root : installForeign();
for (const path of dependencies(installed))
  add(join(installed, path), path.slice(path.indexOf('node_modules')));
// Without this file, a package.json in a parent directory could declare the programs ES modules.
const { name, version, license, engines } = manifest;
const own = JSON.stringify({ name, version, license, engines, private: true }, null, 2);
files.push({ name: `${top}/package.json`, mode: 0o644, bytes: Buffer.from(`${own}\n`) });

const [extension, encode] = os === 'win32' ? ['zip', zipOf] : ['tar.gz', tarGzOf];
const archive = resolve(directory, `${top}-${platform}.${extension}`);
mkdirSync(dirname(archive), { recursive: true });
writeFileSync(archive, await encode(files));
console.log(archive);
