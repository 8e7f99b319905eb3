import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { loadConfig, silentLogger } from '@raftmq/base';
import { Broker, brokerSettings } from '@raftmq/broker';
import { main } from '../../../packages/cli/src/main.js';
import { MemoryOutput } from '../../../packages/cli/src/testing.js';
import { metricSum } from '../bad-input/mutated-frames.js';
import { heartbeatOf, TestRemotingClient } from '../../harness/remoting-client.js';

/* What the other end of a connection claims: addresses in PROXY headers, and names in responses. */

const CLAIMED = '203.0.113.7:12345';
const closers: (() => unknown)[] = [];
let directory: string;
let warnings: string[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-untrusted-'));
  warnings = [];
});
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
  rmSync(directory, { recursive: true, force: true });
});

/** @param unchecked settings that bypass validation */
async function start(flags: Record<string, string>, unchecked = {}): Promise<Broker> {
  const common = { host: '127.0.0.1', grpcPort: '0', metricsPort: '0', segmentSizeBytes: '16MiB' };
  const dataDir = join(directory, 'data');
  const settings = loadConfig(brokerSettings, { flags: { ...common, dataDir, ...flags } });
  const broker = await Broker.start({
    settings: { ...settings, ...unchecked },
    logger: {
      ...silentLogger,
      warn: (fields, message) => warnings.push(`${message} ${JSON.stringify(fields)}`),
    },
    onFatal: (error) => expect(error).toBeUndefined(),
  });
  closers.push(() => broker.stop());
  return broker;
}

/** A member of group `g` whose connection starts with a PROXY header. */
async function member(broker: Broker, clientId: string): Promise<TestRemotingClient> {
  const client = new TestRemotingClient(broker.grpcAddress);
  closers.push(() => client.socket.destroy());
  client.socket.write('PROXY TCP4 203.0.113.7 10.0.0.1 12345 8081\r\n');
  await client.ok('HEART_BEAT', {}, heartbeatOf(clientId, 'g'));
  return client;
}

async function members(client: TestRemotingClient): Promise<string[]> {
  const { connectionSet } = (await client.json('GET_CONSUMER_CONNECTION_LIST', {
    consumerGroup: 'g',
  })) as { connectionSet: { clientId: string; clientAddr: string }[] };
  return connectionSet.map(({ clientId, clientAddr }) => `${clientId} ${clientAddr}`).sort();
}

test.each<Record<string, string>>([{}, { trustedProxies: '10.0.0.0/8;::1' }])(
  'the PROXY header of an unlisted peer is ignored, logged and counted: %j',
  async (flags) => {
    const broker = await start(flags);
    const client = await member(broker, 'one');
    expect(await members(client)).toEqual([`one 127.0.0.1:${client.socket.localPort}`]);
    expect(warnings.join('\n')).toMatch(/PROXY header ignored.*127\.0\.0\.1.*trustedProxies/);
    const metrics = [`127.0.0.1:${broker.metricsPort}`];
    expect(await metricSum(metrics, /proxy_headers_ignored_total/)).toBe(1);
  },
);

test('two connections with one address are two clients', async () => {
  const broker = await start({}, { trustedProxies: ['127.0.0.0/8'] });
  const [first, second] = [await member(broker, 'one'), await member(broker, 'two')];
  expect(await members(first)).toEqual([`one ${CLAIMED}`, `two ${CLAIMED}`]);
  await first.ok('UNREGISTER_CLIENT', { clientID: 'one', consumerGroup: 'g' });
  expect(await members(second)).toEqual([`two ${CLAIMED}`]);
});

test.each(['lb.example.com', '10.0.0.0/33', '10.0.0.0/', '::1/129'])(
  'trustedProxies rejects %s',
  (trustedProxies) =>
    expect(() => loadConfig(brokerSettings, { flags: { trustedProxies } })).toThrow(/CIDR/),
);

test('raftmq backup does not use an invalid broker group name as a path', async () => {
  const broker = await start({}, { brokerGroup: '../beside' });
  const output = new MemoryOutput();
  const environment = { output, variables: {}, signal: new AbortController().signal };
  const to = join(directory, 'backup');
  const code = await main(['backup', '--to', to, '--endpoints', broker.grpcAddress], environment);
  expect(readdirSync(directory)).toEqual(['data']);
  expect(output.noteLines.join()).toContain('invalid broker group name');
  expect(code).toBe(1);
});
