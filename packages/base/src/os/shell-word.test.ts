import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { quoteWord } from './shell-word.js';
import { shellWord } from './system.js';

const directory = mkdtempSync(join(tmpdir(), 'raftmq-shell-'));
afterAll(() => rmSync(directory, { recursive: true }));

test.each([
  ['127.0.0.1:8081', '127.0.0.1:8081'],
  ['a:1;b:2', '"a:1;b:2"'],
  ['Topic:*', '"Topic:*"'],
  ["it's", '"it\'s"'],
  ['@a,b', '"@a,b"'],
  ['', '""'],
  ['%DLQ%billing', '%DLQ%billing'],
  ['a || b', '"a || b"'],
])('%s is written as %s on every system', (text, word) => {
  expect([quoteWord(text, false), quoteWord(text, true)]).toEqual([word, word]);
});

test.each([
  ['{"a":1}', `'{"a":1}'`, '"{""a"":1}"'],
  ['C:\\Raft MQ\\', "'C:\\Raft MQ\\'", '"C:\\Raft MQ\\\\"'],
  ['$HOME', "'$HOME'", 'VALUE'],
  ['%PATH%', '%PATH%', 'VALUE'],
  ['50%', '50%', 'VALUE'],
  ['a&b', '"a&b"', 'VALUE'],
  ['"a" & b', `'"a" & b'`, 'VALUE'],
  ['a\nb', "$'a\\nb'", 'VALUE'],
])('%j differs between the systems', (text, unix, windows) => {
  expect([quoteWord(text, false), quoteWord(text, true)]).toEqual([unix, windows]);
});

test('the shell of this system passes each word on unchanged', () => {
  const words = [
    'a:1;b:2',
    'a || b',
    'a & b',
    '%DLQ%a',
    '*',
    '订单',
    '{"a":"b c"}',
    'C:\\Raft MQ\\',
    'x',
  ];
  const program = join(directory, 'print arguments.js');
  writeFileSync(program, 'console.log(JSON.stringify(process.argv.slice(2)))');
  const line = [process.execPath, program, ...words].map(shellWord).join(' ');
  expect(JSON.parse(spawnSync(line, { shell: true, encoding: 'utf8' }).stdout)).toEqual(words);
});
