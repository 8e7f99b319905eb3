/* A log collector that stops reading must not stop a server, or keep it from stopping. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { requestCode, responseCode } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { autoClose, temporaryDirectory } from '../../harness/index.js';
import { SERVER_KINDS, startUnread } from '../../harness/unread-servers.js';

/** Logs 2 MiB of lines, an audit event and a fatal error. */
const FLOOD = `
const logger = require('@raftmq/base').createLogger({ level: 'fatal', format: 'json' });
const busy = logger.child({}, { level: 'info' });
for (let n = 0; n < 2048; n++) busy.info({ n, text: 'x'.repeat(1000) }, 'busy');
logger.child({ audit: true }, { level: 'info' }).info({}, 'administrative change');
logger.fatal({}, 'the end');
process.send('logged', () => process.exit(70));`;

test.each(SERVER_KINDS)('%s serves and stops while nothing reads its output', async (name) => {
  const { child, metrics } = await startUnread(name);
  const exited = once(child, 'exit');
  const exportsMetric = async (): Promise<boolean> => {
    expect(child.exitCode).toBeNull();
    const signal = AbortSignal.timeout(2_000);
    const text = await fetch(`http://127.0.0.1:${metrics}/metrics`, { signal }).then(
      (response) => response.text(),
      () => '',
    );
    return text.includes('raftmq_log_dropped_lines_total{output="std');
  };
  await waitFor(exportsMetric, 'it has written a line, and serves', 60_000);
  child.kill('SIGTERM');
  expect(await exited).toEqual([0, null]);
});

test('a change is confirmed although nothing reads its audit event, which is counted and reported', async () => {
  const { child, metrics, port } = await startUnread('mqnamesrv');
  const client = autoClose(new RemotingClient({}));
  const request = {
    code: requestCode.WIPE_WRITE_PERM_OF_BROKER,
    fields: { brokerName: 'broker-a' },
    body: Buffer.alloc(0),
  };
  const change = () => client.invoke(`127.0.0.1:${port}`, request, 30_000);
  const scrape = async () => (await fetch(`http://127.0.0.1:${metrics}/metrics`)).text();
  const response = await waitFor(() => change().catch(() => false as const), 'it serves', 60_000);
  expect(response.code).toBe(responseCode.SUCCESS);
  const late = () => scrape().catch(() => false as const);
  expect(await waitFor(late, 'it has metrics')).toMatch(/^raftmq_audit_late_events_total\S* 1$/m);

  let text = '';
  child.stderr!.on('data', (chunk) => (text += String(chunk).trim()));
  await waitFor(() => text.includes('responded before the audit event was written'), 'the report');
  expect(text).toMatch(/administrative change .*WIPE_WRITE_PERM_OF_BROKER/);
});

test.each(['socket', 'file'])(
  'a fatal error and an audit event reach a %s behind a full buffer',
  async (kind) => {
    const path = join(temporaryDirectory(), 'log');
    const file = openSync(path, 'a');
    const child = spawn(process.execPath, ['-e', FLOOD], {
      cwd: __dirname,
      stdio: ['ignore', 'ignore', kind === 'file' ? file : 'pipe', 'ipc'],
    });
    closeSync(file);
    let text = '';
    child.once('message', () => child.stderr?.on('data', (chunk) => (text += String(chunk))));
    expect(await once(child, 'close')).toEqual([70, null]);
    const lines = (kind === 'file' ? readFileSync(path, 'utf8') : text)
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { msg: string; lines?: number; auditEvents?: number });
    const count = (message: string): number => lines.filter(({ msg }) => msg === message).length;
    const dropped = (field: 'lines' | 'auditEvents'): number =>
      lines.reduce((total, line) => total + (line[field] ?? 0), 0);
    expect(dropped('lines')).toBeGreaterThan(0);
    expect(count('busy') + dropped('lines')).toBe(2_048);
    expect([count('administrative change') + dropped('auditEvents'), count('the end')]).toEqual([
      1, 1,
    ]);
  },
);
