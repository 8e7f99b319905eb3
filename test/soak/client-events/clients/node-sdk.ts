import { join } from 'node:path';
import { CHECKOUT } from '../../../checkout.js';
import { nodeSdk } from '../../../conformance/harness/node.js';
import { GRPC, type Client } from '../client.js';

export const nodeGrpc: Client = {
  name: 'node-sdk',
  title: 'Node.js SDK',
  release: '`rocketmq-client-nodejs` 1.0.8',
  ...GRPC,
  prepare: () => nodeSdk.prepare(),
  command: () => [process.execPath, join(CHECKOUT, 'test/conformance/node-sdk/application.cjs')],
};
