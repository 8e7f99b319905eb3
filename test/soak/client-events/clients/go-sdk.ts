import { join } from 'node:path';
import { CHECKOUT } from '../../../checkout.js';
import { buildGo } from '../../../tools.js';
import { GRPC, type Client } from '../client.js';

const PROGRAM = join(CHECKOUT, '.build', 'go-sdk-application');

export const goGrpc: Client = {
  name: 'go-sdk',
  title: 'Go SDK',
  release: '`rocketmq-clients/golang/v5` 5.1.4',
  ...GRPC,
  prepare: () => buildGo(join(CHECKOUT, 'test/conformance/go-sdk/application'), PROGRAM),
  command: (home) => ['env', `rocketmq.client.logRoot=${home}`, PROGRAM],
};
