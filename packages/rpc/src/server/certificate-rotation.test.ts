import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { type Clock, silentLogger, systemClock } from '@raftmq/base';
import { makeSelfSigned } from '../certificate.js';
import { NodeTls } from '../tls/node-tls.js';
import { RpcServer } from './server.js';

const DAY_MS = 86_400_000;
let directory: string;
let server: RpcServer;
let tls: NodeTls;
let lines: string[];
/** The server's next look at its files; it comes when the test says so. */
let checkFiles: (() => void) | null;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-tls-'));
  lines = [];
  checkFiles = null;
  const clock: Clock = {
    ...systemClock,
    setTimer: (_delayMs, fire) => {
      checkFiles = fire;
      return () => (checkFiles = null);
    },
  };
  const note = (fields: object, text: string): void => {
    lines.push(`${text} ${JSON.stringify(fields)}`);
  };
  await renew('old', 90);
  const logger = { ...silentLogger, info: note, warn: note, error: note };
  const fallback = { certificateFile: at('cert'), keyFile: at('key') };
  tls = new NodeTls({ fallback, logger, clock });
  server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls,
    logger,
  });
  await server.start();
});

afterEach(async () => {
  await server.close(0);
  rmSync(directory, { recursive: true });
});

const at = (file: 'cert' | 'key'): string => join(directory, `${file}.pem`);

/** Writes a certificate that began 90 days ago and ends in `days`. */
async function renew(name: string, days: number, files = ['cert', 'key']): Promise<void> {
  const generated = await makeSelfSigned(
    name,
    new Date(Date.now() - 90 * DAY_MS),
    new Date(Date.now() + days * DAY_MS),
  );
  if (files.includes('cert')) writeFileSync(at('cert'), generated.certificate);
  if (files.includes('key')) writeFileSync(at('key'), generated.key);
}

/** Has the server look, and tells whose certificate a new connection gets. */
async function shown(): Promise<string> {
  const fire = checkFiles!;
  checkFiles = null;
  fire();
  while (checkFiles === null) await new Promise((resolve) => setImmediate(resolve));
  return new Promise((resolve, reject) => {
    const options = { port: server.port, host: '127.0.0.1', ALPNProtocols: ['h2'] };
    const socket = connect({ ...options, rejectUnauthorized: false }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.resume().end();
    }).once('error', reject);
  });
}

test('new connections get a renewed certificate', async () => {
  expect(await shown()).toBe('old');
  const before = tls.expiresAtMs;
  await renew('new', 180);
  expect(await shown()).toBe('new');
  expect(tls.expiresAtMs - before).toBeCloseTo(90 * DAY_MS, -5);
  expect(lines).toEqual([expect.stringContaining('TLS certificate reloaded')]);
});

test('the old certificate stays while the new one lacks its key, which is logged once', async () => {
  await renew('new', 180, ['cert']);
  expect(await shown()).toBe('old');
  // The key may be written a moment later.
  expect(lines).toEqual([]);
  for (let times = 0; times < 3; times++) expect(await shown()).toBe('old');
  expect(lines).toEqual([
    expect.stringMatching(/keeping the old certificate; check the TLS files.*key\.pem/),
  ]);
});

test('the old certificate stays if the new one has expired', async () => {
  await renew('new', -1);
  for (let times = 0; times < 2; times++) expect(await shown()).toBe('old');
  expect(lines).toEqual([expect.stringMatching(/keeping the old certificate.*is valid only from/)]);
});

test('the old certificate stays while the files are missing', async () => {
  rmSync(at('cert'));
  for (let times = 0; times < 2; times++) expect(await shown()).toBe('old');
  expect(lines).toEqual([expect.stringMatching(/keeping the old certificate.*ENOENT/)]);
});

test('a certificate that is due for renewal is logged once a day', async () => {
  await renew('late', 6);
  for (let times = 0; times < 3; times++) expect(await shown()).toBe('late');
  expect(lines.slice(1)).toEqual([expect.stringContaining('TLS certificate expires soon')]);
});

test('a closed server stops checking its certificate files', async () => {
  const fire = checkFiles!;
  checkFiles = null;
  fire();
  await server.close(0);
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(checkFiles).toBeNull();
});
