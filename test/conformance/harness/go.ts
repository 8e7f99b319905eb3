import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { buildGo } from '../../tools.js';
import { type Sdk } from './sdk.js';

const SOURCE = join(CHECKOUT, 'test', 'conformance', 'go-sdk');
/** Where the program is built, and where the SDK writes its log files. */
const WORK = join(CHECKOUT, '.build', 'go-sdk');
const PROGRAM = join(WORK, 'conform');

/** Compiles the program with the official module. */
function prepare(): void {
  mkdirSync(WORK, { recursive: true });
  buildGo(SOURCE, PROGRAM);
}

/** The official Go module. */
export const goSdk: Sdk = {
  id: 'go',
  column: 'Go `rocketmq-clients/golang/v5` 5.1.4',
  scenarios: [
    'normal',
    'fifo',
    'delay',
    'transaction',
    'push',
    'tags',
    'sql',
    'topics',
    'namespaces',
    'refusals',
  ],
  singleAddress: false,
  parallel: 10,
  tools: ['go'],
  prepare,
  program: (scenario) => ({
    command: PROGRAM,
    args: [scenario],
    env: { 'rocketmq.client.logRoot': WORK, 'rocketmq.client.enableSsl': 'false' },
  }),
};
