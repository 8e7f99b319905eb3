import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { nodeDisk } from './node-disk.js';

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'raftmq-disk-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }));

describe('nodeDisk', () => {
  it('creates files and directories that only their owner can read', async () => {
    await nodeDisk.makeDirectory(join(directory, 'a/b/c'));
    const file = await nodeDisk.open(join(directory, 'a/b/c/f'), { create: true });
    await file.close();
    for (const name of ['a', 'a/b', 'a/b/c']) {
      expect(fs.statSync(join(directory, name)).mode & 0o777).toBe(0o700);
    }
    expect(fs.statSync(join(directory, 'a/b/c/f')).mode & 0o777).toBe(0o600);
    await nodeDisk.makeDirectory(join(directory, 'a/b/c'));
  });

  it.each([false, true])(
    'writes more buffers than one system call accepts, including empty ones (mayBlock %s)',
    async (mayBlock) => {
      const file = await nodeDisk.open(join(directory, 'f'), { create: true });
      const buffers = Array.from({ length: 5000 }, (_, i) => Buffer.alloc(i % 7, i % 251));
      await file.write(buffers, 3, mayBlock);
      const whole = Buffer.concat(buffers);
      expect(file.sizeBytes()).toBe(3 + whole.length);
      expect(file.readSync(3, whole.length).equals(whole)).toBe(true);
      await file.write([], 0, mayBlock);
      await file.write([Buffer.alloc(0)], 1, mayBlock);
      expect(file.sizeBytes()).toBe(3 + whole.length);
      await file.close();
    },
  );

  it('reads into a scratch buffer only if it is large enough', async () => {
    const file = await nodeDisk.open(join(directory, 'f'), { create: true });
    await file.write([Buffer.from('abcdef')], 0);
    const scratch = Buffer.from('....');
    expect(String(await file.read(1, 3, scratch))).toBe('bcd');
    expect(String(await file.read(0, 5, scratch))).toBe('abcde');
    expect(String(file.readSync(4, 3, scratch))).toBe('ef');
    expect(String(scratch)).toBe('efd.');
    await file.close();
  });

  it('touches nothing after close, although the descriptor may name another file by then', async () => {
    const file = await nodeDisk.open(join(directory, 'f'), { create: true });
    await file.close();
    const other = await nodeDisk.open(join(directory, 'g'), { create: true });
    await expect(file.write([Buffer.from('x')], 0)).rejects.toThrow('is closed');
    await expect(file.write([Buffer.from('x')], 0, true)).rejects.toThrow('is closed');
    await expect(file.truncate(0)).rejects.toThrow('is closed');
    await expect(file.sync()).rejects.toThrow('is closed');
    await expect(file.read(0, 1)).rejects.toThrow('is closed');
    expect(() => file.readSync(0, 1)).toThrow('is closed');
    await expect(file.close()).rejects.toThrow('is closed');
    expect(other.sizeBytes()).toBe(0);
    expect(fs.statSync(join(directory, 'g')).size).toBe(0);
    await other.close();
  });

  it('rejects with the system error code', async () => {
    await expect(nodeDisk.open(join(directory, 'none'), { create: false })).rejects.toMatchObject({
      code: 'ENOENT',
    });
    expect(() => nodeDisk.openSync(join(directory, 'none'))).toThrow('ENOENT');
    await expect(nodeDisk.unlink(join(directory, 'none'))).rejects.toMatchObject({
      code: 'ENOENT',
    });
    await expect(nodeDisk.syncDirectory(join(directory, 'none'))).rejects.toMatchObject({
      code: 'ENOENT',
    });
    fs.writeFileSync(join(directory, 'f'), '');
    await expect(nodeDisk.makeDirectory(join(directory, 'f/g'))).rejects.toMatchObject({
      code: 'ENOTDIR',
    });
  });

  it('reports the usage of the file system', async () => {
    const usage = await nodeDisk.usage(directory);
    expect(usage.totalBytes).toBeGreaterThan(0);
    expect(usage.freeBytes).toBeGreaterThan(0);
    expect(usage.usedBytes).toBeGreaterThan(0);
    expect(usage.usedBytes).toBeLessThanOrEqual(usage.totalBytes);
    await expect(nodeDisk.usage(join(directory, 'none'))).rejects.toMatchObject({ code: 'ENOENT' });
  });

  it.each([
    ['ext4', 100, 25, { used: 75, total: 100 }],
    ['one without inodes', 0, 0, undefined],
    ['one with made-up numbers', 999, 1_000_000, undefined],
    ['one that creates files without a free inode', 100, 0, undefined],
  ])('reports inodes only where they are limited: %s', async (_, files, ffree, inodes) => {
    const stats = { bsize: 1, blocks: 2, bfree: 1, bavail: 1, files, ffree };
    const statfs = jest.spyOn(fs.promises, 'statfs').mockResolvedValue(stats as fs.StatsFs);
    const usage = await nodeDisk.usage(directory);
    statfs.mockRestore();
    expect(usage.inodes).toEqual(inodes);
  });

  it('counts as df does, without the space reserved for root', async () => {
    // 500 GB with 5 % for root, of which 450 GB are used: df says 95 %, and 25 GB are free.
    const stats = { bsize: 1e6, blocks: 500_000, bfree: 50_000, bavail: 25_000 };
    const statfs = jest.spyOn(fs.promises, 'statfs').mockResolvedValue(stats as fs.StatsFs);
    expect(await nodeDisk.usage(directory)).toEqual({
      usedBytes: 450e9,
      freeBytes: 25e9,
      totalBytes: 475e9,
    });
    statfs.mockRestore();
  });
});
