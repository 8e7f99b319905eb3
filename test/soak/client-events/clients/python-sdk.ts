import { join } from 'node:path';
import { prepare, PYTHON, SOURCE } from '../../../conformance/harness/python-environment.js';
import { GRPC, type Client } from '../client.js';

export const pythonGrpc: Client = {
  name: 'python-sdk',
  title: 'Python SDK',
  release: '`rocketmq-python-client` 5.1.2',
  ...GRPC,
  prepare,
  command: () => [PYTHON, '-B', join(SOURCE, 'application.py')],
};
