/* Every request type that a node handles has a row in `npm run bench -- stalls`. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { requestCode } from '@raftmq/protocol';
import { ROWS } from '../bench/stalls/rows.js';

const ROOT = join(__dirname, '..', '..');

/** The rows of the package `OWNER.NAME.VERSION` start with NAME, except for these. */
const PREFIXES: Readonly<Record<string, string>> = { rocketmq: 'grpc' };
/** The remoting requests that only clients handle. */
const TO_CLIENTS = [
  'CHECK_TRANSACTION_STATE',
  'NOTIFY_CONSUMER_IDS_CHANGED',
  'RESET_CONSUMER_CLIENT_OFFSET',
  'PUSH_REPLY_MESSAGE_TO_CLIENT',
];

function textsIn(folder: string, suffix: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith(suffix) && !file.endsWith('.test.ts'))
    .map((file) => readFileSync(join(ROOT, folder, file), 'utf8'));
}

const matches = (text: string, pattern: RegExp) =>
  [...text.matchAll(pattern)].map((one) => one[1]!);

const grpcTypes = textsIn('proto', '.proto').flatMap((text) => {
  const [api = ''] = matches(text, /^package \w+\.(\w+)/gm);
  return matches(text, /^\s*rpc (\w+)/gm).map((method) => `${PREFIXES[api] ?? api}/${method}`);
});
const remotingNames = (folder: string, pattern: RegExp) =>
  matches(textsIn(folder, '.ts').join('\n'), pattern).filter((name) => name in requestCode);
const atBroker = remotingNames('packages/broker/src/api/remoting', /^ {2}([A-Z_\d]+):/gm);
const atNamesrv = remotingNames('packages/namesrv/src', /case requestCode\.(\w+):/g);
const types = [
  ...grpcTypes,
  ...atBroker.map((name) => `remoting/${name}`),
  ...atNamesrv.map((name) => `namesrv/${name}`),
];
const rowTypes = Object.keys(ROWS).map((name) => name.split(':')[0]!);

test('the handler of every remoting request is found', () => {
  expect(new Set([...atBroker, ...atNamesrv, ...TO_CLIENTS])).toEqual(
    new Set(Object.keys(requestCode)),
  );
});

test('every request type has a row in test/bench/stalls', () => {
  expect(types.filter((type) => !rowTypes.includes(type))).toEqual([]);
});

test('every row names a request type or a background task', () => {
  expect(
    rowTypes.filter((type) => !types.includes(type) && !type.startsWith('background/')),
  ).toEqual([]);
});
