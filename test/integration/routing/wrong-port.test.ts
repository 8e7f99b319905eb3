import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, test } from '@jest/globals';
import { loadConfig, silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';
import { startBroker } from '../local-group.js';

/* An official SDK that is given a port of the cluster which is not for it. With TLS the Node.js SDK wants a certificate that it
 * can verify; for those that do not, see packages/rpc. */

const closers: (() => Promise<unknown> | void)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function start(): Promise<{ namesrv: Namesrv; broker: Broker }> {
  const flags = { host: '127.0.0.1', port: '0', metricsPort: '0' };
  const namesrv = new Namesrv(loadConfig(namesrvSettings, { flags }), silentLogger);
  await namesrv.start();
  closers.push(() => namesrv.stop());
  const dataDir = await mkdtemp(join(tmpdir(), 'raftmq-ports-'));
  closers.push(() => rm(dataDir, { recursive: true, force: true }));
  const broker = await startBroker({ dataDir, namesrvAddr: `127.0.0.1:${namesrv.port}` });
  closers.push(() => broker.stop());
  return { namesrv, broker };
}

/** Starts a producer, and prints why that did not work. Jest cannot load the SDK. */
const PROGRAM = `
  const { inspect } = require('node:util');
  const { Producer } = require('rocketmq-client-nodejs');
  const endpoints = process.argv[1];
  const producer = new Producer({ endpoints, sslEnabled: false, topics: ['orders'], maxAttempts: 1 });
  producer.startup().then(() => 'it started', inspect).then((text) => {
    console.log(text);
    process.exit();
  });
`;

async function errorOf(port: number): Promise<string> {
  const args = ['-e', PROGRAM, `127.0.0.1:${port}`];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: __dirname });
  return stdout;
}

test('reads in its error which port is for it', async () => {
  const { namesrv, broker } = await start();
  await waitFor(() => namesrv.probe.registrations > 0, 'the broker has registered');
  const right = `RocketMQ clients (version 5, gRPC) need the endpoints ${broker.grpcAddress}.`;
  const ports = [namesrv.port, namesrv.metricsPort, broker.metricsPort];
  for (const complaint of await Promise.all(ports.map(errorOf))) expect(complaint).toContain(right);
});
