import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { expect, test } from '@jest/globals';
import { TestCa } from '@raftmq/base/testing';
import { parseCommandLine, type ParsedOptions } from './command.js';
import { COMMANDS } from './commands/catalog.js';
import { ADMIN_OPTIONS, addressesOf, sideOf, tlsOf, TWO_CLUSTER_OPTIONS } from './connection.js';

function optionsOf(
  words: string[],
  environment: Record<string, string> = {},
  options = ADMIN_OPTIONS,
): ParsedOptions {
  const spec = { name: 'x', summary: '', example: '', options };
  const parsed = parseCommandLine(spec, words, environment);
  if (parsed.kind !== 'run') throw new Error(parsed.text);
  return parsed.options;
}

test.each<[string[], Record<string, string>, object]>([
  [[], {}, { namesrv: '127.0.0.1:9876' }],
  [[], { NAMESRV_ADDR: 'n:1' }, { namesrv: 'n:1' }],
  [[], { NAMESRV_ADDR: 'n:1', RAFTMQ_ENDPOINTS: 'b:1' }, { endpoints: 'b:1' }],
  [['--namesrv', 'n:2'], { RAFTMQ_ENDPOINTS: 'b:1' }, { namesrv: 'n:2' }],
  [['--endpoints', 'b:2'], { NAMESRV_ADDR: 'n:1' }, { endpoints: 'b:2' }],
  [['--namesrv', 'n:2', '--endpoints', 'b:2'], {}, { endpoints: 'b:2' }],
])('%j with %j', (words, environment, addresses) => {
  expect(addressesOf(optionsOf(words, environment))).toEqual(addresses);
});

test('every command that connects to --endpoints also takes --namesrv and NAMESRV_ADDR', async () => {
  for (const { name, load } of COMMANDS) {
    const command = await load?.();
    const options = command?.options ?? {};
    if ('endpoints' in options && !command?.isOffline)
      expect([name, options['namesrv']?.env]).toEqual([name, ['RAFTMQ_NAMESRV', 'NAMESRV_ADDR']]);
  }
});

test.each([
  [[], null],
  [['--tls'], { verify: true }],
  [['--tls', '--insecure'], { verify: false }],
  [['--insecure'], { verify: false }],
])('TLS options of %j', (words, tls) => expect(tlsOf(optionsOf(words))).toEqual(tls));

test('--tls-ca implies TLS, and needs a file with a certificate', () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-ca-'));
  const file = join(directory, 'ca.pem');
  writeFileSync(file, rootCertificates[0]!);
  expect(tlsOf(optionsOf(['--tls-ca', file]))).toEqual({
    verify: true,
    rootCertificatesFile: file,
  });
  expect(() => tlsOf(optionsOf(['--tls-ca', file, '--insecure']))).toThrow('together');
  rmSync(directory, { recursive: true });
  for (const wrong of [file, __filename, ''])
    expect(() => tlsOf(optionsOf(['--tls-ca', wrong]))).toThrow('cannot read a certificate');
});

test('each of two clusters can have its own TLS flags, and a client certificate needs its key', () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-ca-'));
  const ca = new TestCa(directory);
  const app = ca.issue('app');
  const table = {
    from: { value: 'A', doc: '' },
    to: { value: 'A', doc: '' },
    ...TWO_CLUSTER_OPTIONS,
  };
  const sides = (...words: string[]): unknown[] => {
    const options = optionsOf(['--from', 'a:1', '--to', 'b:1', ...words], {}, table);
    return (['from', 'to'] as const).map(
      (side) => sideOf({ options, variables: {} }, side, 'endpoints').tls,
    );
  };
  const trusting = { verify: true, rootCertificatesFile: ca.file };
  expect(sides('--to-tls')).toEqual([null, { verify: true }]);
  const identity = ['--from-tls-cert', app.certificateFile, '--from-tls-key', app.keyFile];
  expect(sides('--tls-ca', ca.file, '--to-tls-server-name', 'mq', ...identity)).toEqual([
    { ...trusting, ...app },
    { ...trusting, serverName: 'mq' },
  ]);
  expect(() => sides('--tls-cert', app.certificateFile)).toThrow('together');
  expect(() => sides('--tls-cert', ca.file, '--tls-key', app.keyFile)).toThrow('does not belong');
  rmSync(directory, { recursive: true });
});
