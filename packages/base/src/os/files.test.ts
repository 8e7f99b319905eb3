import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, jest, test } from '@jest/globals';
import { nodeDisk } from '../disk/node-disk.js';
import { retryWhileInUse, retryWhileInUseSync, syncDirectory } from './files.js';

const directory = fs.mkdtempSync(join(tmpdir(), 'raftmq-files-'));
afterAll(() => fs.rmSync(directory, { recursive: true }));
afterEach(() => void jest.restoreAllMocks());

const systemError = (code: string): Error => Object.assign(new Error(code), { code });

function failing(times: number, code: string): jest.Mock<() => string> {
  let left = times;
  return jest.fn(() => {
    if (left-- > 0) throw systemError(code);
    return 'done';
  });
}

describe('while a virus scanner has a file open', () => {
  test.each(['EPERM', 'EBUSY', 'EACCES'])('Windows repeats an operation after %s', async (code) => {
    jest.replaceProperty(process, 'platform', 'win32');
    expect(await retryWhileInUse(failing(2, code))).toBe('done');
    expect(retryWhileInUseSync(failing(1, code))).toBe('done');
  });

  test.each([
    ['rename', (path: string) => nodeDisk.rename(path, `${path}.new`)],
    ['unlink', (path: string) => nodeDisk.unlink(path)],
    ['rm', (path: string) => nodeDisk.removeDirectory(path)],
  ] as const)('the %s of the real disk succeeds afterward', async (call, operation) => {
    const path = join(directory, call);
    fs.writeFileSync(path, '');
    jest.replaceProperty(process, 'platform', 'win32');
    jest.spyOn(fs.promises, call).mockRejectedValueOnce(systemError('EPERM'));
    await operation(path);
    expect(fs.existsSync(path)).toBe(false);
  });

  test('a refusal that lasts is thrown', async () => {
    jest.replaceProperty(process, 'platform', 'win32');
    await expect(retryWhileInUse(failing(Infinity, 'EPERM'), 50)).rejects.toThrow('EPERM');
    expect(() => retryWhileInUseSync(failing(Infinity, 'EPERM'))).toThrow('EPERM');
  });

  test.each([
    ['win32', 'ENOSPC'],
    ['linux', 'EPERM'],
  ] as const)('%s does not repeat after %s', async (platform, code) => {
    jest.replaceProperty(process, 'platform', platform);
    await expect(retryWhileInUse(failing(1, code))).rejects.toThrow(code);
  });
});

test('only Windows may refuse to sync a directory, and an I/O error is never ignored', async () => {
  await syncDirectory(directory);
  const open = jest.spyOn(fs.promises, 'open').mockRejectedValue(systemError('EPERM'));
  jest.replaceProperty(process, 'platform', 'linux');
  await expect(syncDirectory(directory)).rejects.toThrow('EPERM');
  jest.replaceProperty(process, 'platform', 'win32');
  await syncDirectory(directory);
  open.mockRejectedValue(systemError('EIO'));
  await expect(syncDirectory(directory)).rejects.toThrow('EIO');
});
