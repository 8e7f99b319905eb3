/* The release archive on the libraries of RHEL 8: glibc 2.28, and the libstdc++ of GCC 8 (ADR 0082). */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, jest } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { unpack } from '../compat/quickstart.js';
import { createCluster, temporaryDirectory } from '../harness/index.js';
import { messagingClient } from '../harness/messaging.js';
import { runTool } from '../tools.js';
import { testWith } from '../with-tools.js';

const PACKAGES = ['sysroot_linux-64=2.28', 'libstdcxx-ng=8.5', 'libgcc-ng=8.5'];
const PREFIX = join(CHECKOUT, '.build', 'tools', 'older-linux');
const GLIBC = join(PREFIX, 'x86_64-conda-linux-gnu', 'sysroot', 'lib64');

/** Returns a program that runs Node.js on the older libraries, and resolves every symbol at once. */
function olderNode(): string {
  if (!existsSync(GLIBC))
    runTool('micromamba', ['create', '-qy', '-p', PREFIX, '-c', 'conda-forge', ...PACKAGES]);
  const program = join(temporaryDirectory(), 'node');
  const loader = `'${GLIBC}/ld-linux-x86-64.so.2' --library-path '${GLIBC}:${PREFIX}/lib'`;
  const script = `#!/bin/sh\nLD_BIND_NOW=1 exec ${loader} '${process.execPath}' "$@"\n`;
  writeFileSync(program, script, { mode: 0o755 });
  return program;
}

const bodies = (prefix: string): string[] => Array.from({ length: 50 }, (_, i) => `${prefix}${i}`);

testWith('micromamba')(
  'a broker runs on the older libraries, and its data directory moves between both systems',
  async () => {
    const older = olderNode();
    const archive = unpack();
    // A broker would start without these two.
    runTool(older, ['-e', "require('@node-rs/crc32'); require('lz4-napi')"], { cwd: archive });
    const launcher = join(archive, 'bin', 'raftmq.js');
    const cluster = await createCluster({ processes: true, launcher });
    const node = cluster.node();
    const startOn = async (system: 'older' | 'current'): Promise<void> => {
      const program = system === 'older' ? older : process.execPath;
      const replaced = jest.replaceProperty(process, 'execPath', program);
      await cluster.start().finally(() => replaced.restore());
      const maps = readFileSync(`/proc/${node.pid}/maps`, 'utf8');
      expect(maps).toContain('rocksdb-native.node');
      expect(maps).not.toContain('libatomic');
      for (const library of ['libc-2.28.so', 'libstdc++.so.6.0.25'])
        expect(maps.includes(join('/', library))).toBe(system === 'older');
    };
    /** Consumes what the previous start has left, and leaves messages for the next one. */
    const exchange = async (expected: string[], sent: string[]): Promise<void> => {
      const client = messagingClient(cluster, 'gRPC');
      expect(await client.consume('orders', expected.length)).toEqual(expected);
      for (const body of sent) await client.send('orders', { body });
    };

    try {
      await startOn('older');
      await cluster.createTopic('orders');
      await exchange([], bodies('a'));
      await node.stop();

      await startOn('older');
      await exchange(bodies('a'), bodies('b'));
      await node.kill();

      await startOn('current');
      await exchange(bodies('b'), bodies('c'));
      await node.stop();

      await startOn('older');
      await exchange(bodies('c'), []);
      // A state store that did not open would have been set aside, and rebuilt from the log.
      expect(existsSync(join(node.dataDir, 'state', 'CURRENT'))).toBe(true);
      expect(existsSync(join(node.dataDir, 'state.damaged'))).toBe(false);
    } finally {
      await cluster.stop();
    }
  },
  600_000,
);
