/* Starts a broker on one system after another, with the same data directory. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, jest } from '@jest/globals';
import { createCluster, temporaryDirectory } from '../../harness/index.js';
import { messagingClient } from '../../harness/messaging.js';
import { runTool } from '../../tools.js';

/** A Node.js program, and the installation of RaftMQ that it runs. */
export interface System {
  readonly node: string;
  /** The directory of the installed CLI package, or of the unpacked release archive. */
  readonly installation: string;
  readonly rocksDb: 'original' | 'adapted';
  /** Parts of the paths of other files that the broker must have mapped. */
  readonly libraries?: readonly string[];
}

/** Returns a program that runs this shell command with its own arguments. */
export function wrapper(command: string): string {
  const program = join(temporaryDirectory(), 'node');
  writeFileSync(program, `#!/bin/sh\n${command} "$@"\n`, { mode: 0o755 });
  return program;
}

const bodies = (start: number): string[] => Array.from({ length: 50 }, (_, i) => `${start}-${i}`);

/**
 * On each system, the broker delivers the messages of the previous one and stores new ones. The
 * second one is killed, and the others are stopped.
 */
export async function moveData(systems: readonly System[]): Promise<void> {
  const cluster = await createCluster({ processes: true });
  const broker = cluster.node();
  try {
    for (const [i, { node, installation, rocksDb, libraries = [] }] of systems.entries()) {
      // A broker would start without these two.
      runTool(node, ['-e', "require('@node-rs/crc32'); require('lz4-napi')"], {
        cwd: installation,
      });
      broker.launcher = join(installation, 'bin', 'raftmq.js');
      const replaced = jest.replaceProperty(process, 'execPath', node);
      await cluster.start().finally(() => replaced.restore());
      const maps = readFileSync(`/proc/${broker.pid}/maps`, 'utf8');
      for (const name of ['rocksdb-native.node', ...libraries]) expect(maps).toContain(name);
      expect(maps.includes('adapted-rocksdb') ? 'adapted' : 'original').toBe(rocksDb);

      if (i === 0) await cluster.createTopic('orders');
      const client = messagingClient(cluster, 'gRPC');
      const expected = i === 0 ? [] : bodies(i - 1);
      expect(await client.consume('orders', expected.length)).toEqual(expected);
      for (const body of bodies(i)) await client.send('orders', { body });
      // A state store that did not open would have been set aside, and rebuilt from the log.
      expect(existsSync(join(broker.dataDir, 'state', 'CURRENT'))).toBe(true);
      expect(existsSync(join(broker.dataDir, 'state.damaged'))).toBe(false);
      await (i === 1 ? broker.kill() : broker.stop());
    }
  } finally {
    await cluster.stop();
  }
}
