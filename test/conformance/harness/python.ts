import { join } from 'node:path';
import { prepare, PYTHON, SOURCE, WORK } from './python-environment.js';
import { type Sdk } from './sdk.js';

/** The official PyPI package. */
export const pythonSdk: Sdk = {
  id: 'python',
  column: 'Python `rocketmq-python-client` 5.1.2',
  scenarios: [
    'normal',
    'fifo',
    'delay',
    'recall',
    'transaction',
    'push',
    'tags',
    'sql',
    'topics',
    'namespaces',
    'refusals',
  ],
  singleAddress: false,
  parallel: 11,
  tools: ['python'],
  prepare,
  refusedRoute: 'failed to fetch topic',
  program: (scenario) => ({
    command: PYTHON,
    args: ['-B', join(SOURCE, 'conform.py'), scenario],
    env: { HOME: WORK },
  }),
};
