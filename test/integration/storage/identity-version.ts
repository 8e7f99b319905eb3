import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from '@raftmq/base';

/** Replaces the format version in the `identity.json` of a data directory, with a valid checksum. */
export function writeIdentityVersion(dataDir: string, formatVersion: number): void {
  const path = join(dataDir, 'identity.json');
  const stored = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>;
  const { cluster, group, nodeId, incarnation, createdAtMs } = stored;
  const identity = { cluster, group, nodeId, incarnation, createdAtMs, formatVersion };
  const checksum = crc32(Buffer.from(JSON.stringify(Object.values(identity))));
  writeFileSync(
    path,
    JSON.stringify({ ...identity, checksum: checksum.toString(16).padStart(8, '0') }),
  );
}
