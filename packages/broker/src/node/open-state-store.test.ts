import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeDisk, silentLogger } from '@raftmq/base';
import { openStateStore } from './replica.js';

let dataDir = '';
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'raftmq-state-'));
});
afterEach(() => rmSync(dataDir, { recursive: true, force: true }));

const open = (hasPeers: boolean): ReturnType<typeof openStateStore> =>
  openStateStore({ disk: nodeDisk, dataDir, hasPeers, logger: silentLogger });

async function save(): Promise<void> {
  const store = await open(true);
  const nothing = { puts: new Map<string, Buffer>(), deletes: new Set<string>() };
  await store.save(7, { ...nothing, puts: new Map([['topic/T', Buffer.alloc(9)]]) }, nothing);
  await store.flush();
  await store.close();
}

test.each([
  ['damaged', (path: string) => writeFileSync(path, 'no manifest at all')],
  ['missing', (path: string) => rmSync(path)],
])(
  'a state with a file that is %s is set aside if other replicas can send a snapshot',
  async (_, spoil) => {
    await save();
    const manifest = readdirSync(join(dataDir, 'state')).find((name) =>
      name.startsWith('MANIFEST'),
    )!;
    spoil(join(dataDir, 'state', manifest));
    await expect(open(false)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
    const store = await open(true);
    expect(await store.savedIndex()).toBe(0);
    await store.close();
    expect(existsSync(join(dataDir, 'state.damaged', 'CURRENT'))).toBe(true);
  },
);
