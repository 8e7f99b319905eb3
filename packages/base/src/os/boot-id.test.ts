import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it, jest } from '@jest/globals';
import { silentLogger } from '../logger.js';
import { isSameBoot, readBootId } from './boot-id.js';

const directory = mkdtempSync(join(tmpdir(), 'raftmq-boot-id-'));
const path = join(directory, 'boot_id');
afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => void jest.restoreAllMocks());

describe('the boot id', () => {
  it('is the trimmed content of the file', async () => {
    writeFileSync(path, ' 2f7a-11\n');
    expect(await readBootId(path, silentLogger)).toBe('2f7a-11');
    writeFileSync(path, 'x'.repeat(5000));
    expect(await readBootId(path, silentLogger)).toHaveLength(64);
  });

  it('is not known without a file, or with an empty one', async () => {
    writeFileSync(path, '\n');
    expect(await readBootId(path, silentLogger)).toBeNull();
    expect(await readBootId(join(directory, 'nowhere'), silentLogger)).toBeNull();
    expect(await readBootId(directory, silentLogger)).toBeNull();
  });

  it('comes from this system by default, and names the same boot each time', async () => {
    const id = (await readBootId('', silentLogger))!;
    expect(id).toMatch(/^([0-9a-f-]{36}|booted-at-\d+)$/);
    expect(isSameBoot(id, (await readBootId('', silentLogger))!)).toBe(true);
  });

  it.each(['win32', 'darwin'] as const)('on %s, allows for clock drift only', async (platform) => {
    jest.replaceProperty(process, 'platform', platform);
    const now = Date.now.bind(Date);
    const idWithClockAhead = async (aheadMs: number): Promise<string> => {
      jest.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs);
      return (await readBootId('', silentLogger))!;
    };
    const id = await idWithClockAhead(0);
    expect(isSameBoot(id, await idWithClockAhead(2_000))).toBe(true);
    expect(isSameBoot(id, await idWithClockAhead(20_000))).toBe(false);
    expect(isSameBoot(id, await idWithClockAhead(-20_000))).toBe(false);
  });

  it('proves nothing if it is empty, or is a number from a file', () => {
    expect([isSameBoot('', ''), isSameBoot('1', '2'), isSameBoot('', 'booted-at-1')]).toEqual([
      false,
      false,
      false,
    ]);
  });
});
