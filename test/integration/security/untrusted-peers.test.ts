import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from '@jest/globals';
import { loadConfig, silentLogger } from '@raftmq/base';
import { brokerSettings } from '@raftmq/broker';
import {
  startCluster,
  temporaryDirectory,
  type Cluster,
  type Settings,
} from '../../harness/index.js';
import { heartbeatOf, type TestRemotingClient } from '../../harness/remoting-client.js';

/* What the other end of a connection claims: addresses in PROXY headers, and names in responses. */

const CLAIMED = '203.0.113.7:12345';
let warnings: string[];

beforeEach(() => {
  warnings = [];
});

function start(settings: Settings, uncheckedSettings = {}): Promise<Cluster> {
  const warn = (fields: object, message: string): number =>
    warnings.push(`${message} ${JSON.stringify(fields)}`);
  return startCluster({
    settings,
    uncheckedSettings,
    inject: { logger: { ...silentLogger, warn } },
  });
}

/** A member of group `g` whose connection starts with a PROXY header. */
async function member(cluster: Cluster, clientId: string): Promise<TestRemotingClient> {
  const client = cluster.remoting();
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
    const cluster = await start(flags);
    const client = await member(cluster, 'one');
    expect(await members(client)).toEqual([`one 127.0.0.1:${client.socket.localPort}`]);
    expect(warnings.join('\n')).toMatch(/PROXY header ignored.*127\.0\.0\.1.*trustedProxies/);
    expect(await cluster.metricSum(/proxy_headers_ignored_total/)).toBe(1);
  },
);

test('two connections with one address are two clients', async () => {
  const cluster = await start({}, { trustedProxies: ['127.0.0.0/8'] });
  const first = await member(cluster, 'one');
  const second = await member(cluster, 'two');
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
  const cluster = await start({}, { brokerGroup: '../beside' });
  const directory = temporaryDirectory();
  const { code, stderr } = await cluster.cli(['backup', '--to', join(directory, 'backup')]);
  expect(readdirSync(directory)).toEqual([]);
  expect(stderr).toContain('invalid broker group name');
  expect(code).toBe(1);
});
