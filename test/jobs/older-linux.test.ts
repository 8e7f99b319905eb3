/* RaftMQ on the libraries of RHEL 8: glibc 2.28, and the libstdc++ of GCC 8 (ADR 0082). */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { runTool } from '../tools.js';
import { testWith } from '../with-tools.js';
import { installArchive, installPackage } from './systems/installations.js';
import { moveData, wrapper, type System } from './systems/move-data.js';

const PACKAGES = ['sysroot_linux-64=2.28', 'libstdcxx-ng=8.5', 'libgcc-ng=8.5'];
const PREFIX = join(CHECKOUT, '.build', 'tools', 'older-linux');
const GLIBC = join(PREFIX, 'x86_64-conda-linux-gnu', 'sysroot', 'lib64');

/** Returns a program that runs Node.js on the older libraries, and resolves every symbol at once. */
function olderNode(): string {
  if (!existsSync(GLIBC))
    runTool('micromamba', ['create', '-qy', '-p', PREFIX, '-c', 'conda-forge', ...PACKAGES]);
  const loader = `'${GLIBC}/ld-linux-x86-64.so.2' --library-path '${GLIBC}:${PREFIX}/lib'`;
  return wrapper(`LD_BIND_NOW=1 exec ${loader} '${process.execPath}'`);
}

for (const [name, install] of [
  ['the release archive', () => installArchive('x64')],
  ['the npm package, installed without scripts,', installPackage],
] as const)
  testWith('micromamba')(
    `${name} runs on the older libraries, and its data directory moves between both systems`,
    async () => {
      const installation = install();
      const libraries = ['/libc-2.28.so', '/libstdc++.so.6.0.25'];
      const older: System = { node: olderNode(), installation, rocksDb: 'adapted', libraries };
      const current: System = { node: process.execPath, installation, rocksDb: 'original' };
      await moveData([older, older, current, older]);
    },
    600_000,
  );
