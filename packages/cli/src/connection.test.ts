import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { expect, test } from '@jest/globals';
import { parseCommandLine, type ParsedOptions } from './command.js';
import { ADMIN_OPTIONS, addressesOf, tlsOf } from './connection.js';

function optionsOf(words: string[], environment: Record<string, string> = {}): ParsedOptions {
  const spec = { name: 'x', summary: '', example: '', options: ADMIN_OPTIONS };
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
