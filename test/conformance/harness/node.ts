import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';
import { CHECKOUT } from '../../checkout.js';
import { scenarios } from './scenarios.js';
import { type Sdk } from './sdk.js';

const PROGRAMS = join(CHECKOUT, 'test', 'conformance', 'node-sdk');

/** Checks the syntax of every program, including those that no scenario of this run starts. */
function prepare(): void {
  for (const name of readdirSync(PROGRAMS).filter((file) => file.endsWith('.cjs'))) {
    const filename = join(PROGRAMS, name);
    compileFunction(readFileSync(filename, 'utf8'), [], { filename });
  }
}

/** The official npm package, a development dependency of this repository. */
export const nodeSdk: Sdk = {
  id: 'node',
  column: 'Node.js `rocketmq-client-nodejs` 1.0.8',
  scenarios: scenarios.map(({ id }) => id),
  singleAddress: true,
  parallel: 12,
  tools: [],
  prepare,
  operator: { verify: 'NOT_IMPLEMENTED', stack: 'mock stack' },
  program: (scenario) => ({
    command: process.execPath,
    args: [join(PROGRAMS, `${scenario}.cjs`)],
  }),
};
