// node scripts/release-archive.mjs DIRECTORY: writes the release archive for this platform from the
// existing build output, and prints its path. The archive is the CLI package together with its
// dependencies in the versions of package-lock.json, so it runs without npm and without a network.
import { execSync } from 'node:child_process';
import { createWriteStream, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import tar from 'tar-stream';
// Also if npm has installed the dependencies without running scripts.
import '../packages/broker-store/native/adapt-rocksdb.js';
import { packageVersion } from './build-version.mjs';
import { root } from './run.mjs';

const platform = `${process.platform}-${process.arch}`;
const top = `raftmq-${packageVersion}`;
const cli = join(root, 'packages', 'cli');
const manifest = JSON.parse(readFileSync(join(cli, 'package.json'), 'utf8'));
const included = manifest.files.filter((file) => !file.startsWith('!'));
const pack = tar.pack();

/** The RocksDB binding has binaries for 13 platforms, each also for the Bare runtime. */
const isForeignBinary = (path) =>
  path.endsWith('.bare') ||
  (basename(dirname(path)) === 'prebuilds' && basename(path) !== platform);

/** Adds a file or a directory as `name`. Modes depend neither on the umask nor on the owner. */
function add(path, name) {
  if (isForeignBinary(path) || manifest.files.includes(`!${name}`)) return;
  const stats = statSync(path);
  const header = { name: `${top}/${name}`, mode: stats.mode & 0o100 ? 0o755 : 0o644 };
  if (stats.isFile()) pack.entry(header, readFileSync(path));
  else
    for (const child of readdirSync(path).sort())
      if (child !== 'node_modules') add(join(path, child), `${name}/${child}`);
}

/** The directories of the packages that the bundles load at run time, relative to the checkout. */
function dependencies() {
  const command = 'npm ls --workspace @raftmq/cli --omit dev --all --parseable';
  return execSync(command, { cwd: root, encoding: 'utf8' })
    .trim()
    .split(/\r?\n/)
    .map((path) => relative(root, path).replaceAll(sep, '/'))
    .filter((path) => path !== '' && !path.endsWith('@raftmq/cli'));
}

const shared = ['LICENSE', 'NOTICE', 'proto'];
for (const file of new Set([...shared, 'README.md', ...included]))
  add(join(shared.includes(file) ? root : cli, file), file);
for (const path of dependencies()) add(join(root, path), path.slice(path.indexOf('node_modules')));
// Without this file, a package.json in a parent directory could declare the programs ES modules.
const { name, version, license, engines } = manifest;
const own = JSON.stringify({ name, version, license, engines, private: true }, null, 2);
pack.entry({ name: `${top}/package.json` }, `${own}\n`);
pack.finalize();

const archive = resolve(process.argv[2] ?? '.', `${top}-${platform}.tar.gz`);
mkdirSync(dirname(archive), { recursive: true });
await pipeline(pack, createGzip(), createWriteStream(archive));
console.log(archive);
