import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

/* An official SDK connects to the wrong port. packages/rpc tests the same with TLS. */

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

test('an SDK at the wrong port gets an error that names the right one', async () => {
  const cluster = await startCluster({ nameserver: true });
  const namesrv = cluster.nameserver;
  const broker = cluster.node();
  const right = `RocketMQ clients (version 5, gRPC) need the endpoints ${broker.grpc}.`;
  const ports = [namesrv.ports.grpc, namesrv.ports.metrics, broker.ports.metrics];
  for (const error of await Promise.all(ports.map(errorOf))) expect(error).toContain(right);
});
