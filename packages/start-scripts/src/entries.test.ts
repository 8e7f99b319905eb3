import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { propertiesIn } from './entries.js';

const directory = mkdtempSync(join(tmpdir(), 'raftmq-entries-'));
afterAll(() => rmSync(directory, { recursive: true }));

function read(contents: string | Buffer): Record<string, string> {
  const path = join(directory, 'broker.conf');
  writeFileSync(path, contents);
  return Object.fromEntries(propertiesIn(path).map(({ key, value }) => [key, value]));
}

test.each([
  'D:\\rocketmq\\store',
  'C:\\users\\me\\store',
  '.\\data',
  '\\\\server\\share',
  'D:\\\\store\\',
  'D:\\',
])('the path %s is refused, with its line and the remedy', (path) => {
  expect(() => read(`brokerName=a\r\nstorePathRootDir=${path}\r\nbrokerId=0\r\n`)).toThrow(
    /storePathRootDir \(.*broker\.conf:2\) has a single backslash.*D:\/rocketmq\/store/,
  );
});

test.each([
  ['/data/\\\r\n  store', '/data/store'],
  ['D:/Raft MQ/消息', 'D:/Raft MQ/消息'],
  ['D:\\\\rocketmq\\\\store', 'D:\\rocketmq\\store'],
  ['D\\:\\\\\\u6d88\\u606f', 'D:\\消息'],
])('the path %s is read as %s', (written, path) => {
  expect(read(`storePathRootDir=${written}\r\n`)).toEqual({ storePathRootDir: path });
});

test('other values keep their escapes and continuation lines', () => {
  expect(read('namesrvAddr=a:1;\\\n  b:2\n')).toEqual({ namesrvAddr: 'a:1;b:2' });
});

test.each(['utf8', 'utf16le'] as const)('a file in %s may have a byte order mark', (encoding) => {
  expect(read(Buffer.from('\ufeffbrokerName=a\r\n', encoding))).toEqual({ brokerName: 'a' });
});

test('GBK is refused in a path, and accepted in a comment', () => {
  const gbk = '\xcf\xfb\xcf\xa2';
  expect(() => read(Buffer.from(`storePathRootDir=D:/${gbk}`, 'latin1'))).toThrow('as UTF-8');
  expect(read(Buffer.from(`# ${gbk}\nbrokerName=a`, 'latin1'))).toEqual({ brokerName: 'a' });
});
