import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { scenarios } from './scenarios.js';
import { type Sdk } from './sdk.js';

const PROGRAMS = join(CHECKOUT, 'test', 'conformance', 'node-sdk');

/** The official npm package, a development dependency of this repository. */
export const nodeSdk: Sdk = {
  id: 'node',
  column: 'Node.js `rocketmq-client-nodejs` 1.0.8',
  scenarios: scenarios.map(({ id }) => id),
  singleAddress: true,
  parallel: 12,
  prepare: () => null,
  operator: { verify: 'NOT_IMPLEMENTED', stack: 'mock stack' },
  program: (scenario) => ({
    command: process.execPath,
    args: [join(PROGRAMS, `${scenario}.cjs`)],
  }),
};
