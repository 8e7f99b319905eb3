/* Whatever a caller makes a server keep counts in that caller's share. */
import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isPoll } from '@raftmq/auth';
import { SHARE_NAMES, type ShareName } from '@raftmq/base';
import { COLD_ROWS, METADATA, ROWS, type Kind } from '@raftmq/broker-store/schema';
import { requestCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { isForTests, ofPackage, root } from './sources.js';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const REFERENCE = read('docs/reference/quota-rules.md');
const section = (heading: string): string => REFERENCE.split(`# ${heading}\n`)[1]!.split('\n#')[0]!;

/**
 * The calls that stay open for as long as their client likes. `GuardedServer` counts the request of
 * any other call in `call_bytes`, or leaves it to `send_bytes`.
 */
const LONG_CALLS: Record<string, readonly ShareName[] | 'brokers only' | 'share of an address'> = {
  ReceiveMessage: ['call_bytes', 'polls', 'forwarded_requests'],
  PullMessage: ['call_bytes', 'polls', 'forwarded_requests'],
  PULL_MESSAGE: ['call_bytes', 'polls', 'forwarded_requests'],
  LITE_PULL_MESSAGE: ['call_bytes', 'polls', 'forwarded_requests'],
  POP_MESSAGE: ['call_bytes', 'polls', 'forwarded_requests'],
  Telemetry: ['telemetry_bytes', 'clients'],
  CopyState: ['call_bytes'],
  Watch: 'share of an address',
  Register: 'brokers only',
  ForwardCalls: 'brokers only',
};

test('every streaming method and every long poll has a share', () => {
  const streaming = readdirSync(join(root, 'proto'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.proto'))
    .flatMap((path) => [...read(join('proto', path)).matchAll(/^\s*rpc (\w+)([^;{]*)/gm)])
    .flatMap(([, name, types]) => (/\(\s*stream /.test(types!) ? name! : []));
  const polls = Object.entries(requestCode).flatMap(([name, code]) =>
    isPoll({ code } as Frame) ? name : [],
  );
  expect([...streaming, ...polls].sort()).toEqual(Object.keys(LONG_CALLS).sort());
});

test('the reference names exactly the kinds of stored state that have no share', () => {
  const unshared = [METADATA, ROWS, COLD_ROWS]
    .flatMap(({ kinds }) => Object.entries<Kind>(kinds))
    .flatMap(([name, { share }]) => (share.startsWith('none') ? name : []));
  const named = section('Tables without shares').match(/(?<=[( ]`)[a-z/-]+(?=`[,)])/g);
  expect(named?.sort()).toEqual(unshared.sort());
});

test('every share belongs to one table in the code, and has a row in the reference', () => {
  const code = ['broker', 'console', 'namesrv']
    .flatMap(ofPackage)
    .filter((source) => !isForTests(source))
    .flatMap(({ text }) => text.match(/(?<=name: ')\w+(?=',\s+unit:)/g) ?? []);
  expect(code.sort()).toEqual([...SHARE_NAMES]);
  const rows = section('Shares of tables').match(/(?<=^\| `)\w+/gm)!;
  expect([...rows, 'kv_config'].sort()).toEqual([...SHARE_NAMES]);
});
