import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { logFile } from './log-file.js';

test('a log file keeps one full predecessor, and a failure is reported once', () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-log-'));
  const path = join(directory, 'logs', 'broker.log');
  const warnings: string[] = [];
  const warn = (line: string): void => void warnings.push(line);
  [...'abcde'].forEach(logFile(path, warn, 2));
  expect([`${path}.1`, path].map((one) => readFileSync(one, 'utf8'))).toEqual(['cd', 'e']);
  [...'ab'].forEach(logFile(join(path, 'below-a-file.log'), warn));
  expect(warnings).toEqual([expect.stringContaining('only on stderr')]);
  rmSync(directory, { recursive: true });
});

test('a log file that cannot be rotated loses no line, and is rotated later', () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-log-'));
  const path = join(directory, 'broker.log');
  const append = logFile(path, () => undefined, 2);
  mkdirSync(`${path}.1`);
  [...'abc'].forEach(append);
  rmSync(`${path}.1`, { recursive: true });
  [...'de'].forEach(append);
  expect([`${path}.1`, path].map((one) => readFileSync(one, 'utf8'))).toEqual(['abcd', 'e']);
  rmSync(directory, { recursive: true });
});
