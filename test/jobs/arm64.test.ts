/* The release archive for arm64 on an x64 machine, under the user-mode emulation of QEMU. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { runTool } from '../tools.js';
import { testWith } from '../with-tools.js';
import { installArchive } from './systems/installations.js';
import { moveData, wrapper, type System } from './systems/move-data.js';

const DEBIAN = join(CHECKOUT, '.build', 'tools', 'debian-arm64');
const ROOT = join(DEBIAN, 'root');

testWith('debian-keyring', 'qemu')(
  'a broker runs on arm64 with either RocksDB binary, and its data directory moves from and to x64',
  async () => {
    const unpack = join(__dirname, 'systems', 'unpack-debian.sh');
    if (!existsSync(ROOT))
      runTool('bash', [unpack, DEBIAN, 'trixie', 'arm64', 'nodejs', 'libatomic1']);
    const installation = installArchive('arm64');
    const emulated = (rocksDb: System['rocksDb'], variable: string): System => ({
      node: wrapper(`exec qemu-aarch64 -L '${ROOT}' -E '${variable}' '${ROOT}/usr/bin/node'`),
      installation,
      rocksDb,
      libraries: ['aarch64-linux-gnu/libc.so.6'],
    });
    const x64: System = {
      node: process.execPath,
      installation: installArchive('x64'),
      rocksDb: 'original',
    };
    await moveData([
      x64,
      emulated('original', `LD_LIBRARY_PATH=${DEBIAN}/libatomic/usr/lib/aarch64-linux-gnu`),
      // Without libatomic, the original binary does not load.
      emulated('adapted', 'LD_BIND_NOW=1'),
      x64,
    ]);
  },
  900_000,
);
