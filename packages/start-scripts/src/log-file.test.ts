import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { flushOutputs, type LineOutput } from '@raftmq/base';
import { logFile } from './log-file.js';

async function append(file: LineOutput, lines: string): Promise<void> {
  for (const line of lines) {
    file.write(line);
    await flushOutputs();
  }
}

test('a log file keeps one full predecessor, and a failure is reported once', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-log-'));
  const path = join(directory, 'logs', 'broker.log');
  const warnings: string[] = [];
  const warn = (line: string): void => void warnings.push(line);
  await append(logFile(path, warn, 2), 'abcde');
  expect([`${path}.1`, path].map((one) => readFileSync(one, 'utf8'))).toEqual(['cd', 'e']);
  await append(logFile(join(path, 'below-a-file.log'), warn), 'ab');
  expect(warnings).toEqual([expect.stringContaining('only on stderr')]);
  rmSync(directory, { recursive: true });
});

test('a log file that cannot be rotated loses no line, and is rotated later', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-log-'));
  const path = join(directory, 'broker.log');
  const file = logFile(path, () => undefined, 2);
  mkdirSync(`${path}.1`);
  await append(file, 'abc');
  rmSync(`${path}.1`, { recursive: true });
  await append(file, 'de');
  expect([`${path}.1`, path].map((one) => readFileSync(one, 'utf8'))).toEqual(['abcd', 'e']);
  rmSync(directory, { recursive: true });
});
