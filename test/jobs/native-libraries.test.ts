/* The committed libraries of packages/broker-store/native are what their source compiles to (ADR 0082). */
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { runTool } from '../tools.js';
import { testWith } from '../with-tools.js';

const SOURCE = join(CHECKOUT, 'packages', 'broker-store', 'native');
const COMPILERS = join(CHECKOUT, '.build', 'tools', 'debian-compilers');
const ROOT = join(COMPILERS, 'root');
const PACKAGES = 'dash coreutils gcc libc6-dev gcc-aarch64-linux-gnu libc6-dev-arm64-cross';

testWith('debian-keyring', 'namespaces')(
  'the compilers of Debian 12 reproduce both libraries',
  () => {
    const unpack = join(__dirname, 'systems', 'unpack-debian.sh');
    if (!existsSync(ROOT))
      runTool('bash', [unpack, COMPILERS, 'bookworm', 'amd64', ...PACKAGES.split(' ')]);
    const work = join(ROOT, 'work');
    rmSync(work, { recursive: true, force: true });
    cpSync(SOURCE, work, { recursive: true, filter: (path) => !path.endsWith('.so') });
    const build = ['/usr/bin/env', 'PATH=/usr/bin:/bin', 'TMPDIR=/work', 'sh', '/work/build.sh'];
    runTool('unshare', ['--map-root-user', `--root=${ROOT}`, ...build]);

    const differing = ['compat-x64.so', 'compat-arm64.so'].filter(
      (name) => !readFileSync(join(work, name)).equals(readFileSync(join(SOURCE, name))),
    );
    expect(differing).toEqual([]);
  },
  900_000,
);
