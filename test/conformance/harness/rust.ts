import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { runTool } from '../../tools.js';
import { type Sdk } from './sdk.js';

const SOURCE = join(CHECKOUT, 'test', 'conformance', 'rust-sdk');
/** Where the program is built. */
const WORK = join(CHECKOUT, '.build', 'rust-sdk');

/** Compiles the program. The first build of its 250 crates takes minutes of CPU time. */
function prepare(): void {
  const args = ['build', '--locked', '--quiet', '--target-dir', WORK];
  runTool('cargo', args, { cwd: SOURCE, timeoutMs: 1_800_000 });
}

/** The official crate. */
export const rustSdk: Sdk = {
  id: 'rust',
  column: 'Rust `rocketmq` 5.0.0',
  scenarios: [
    'normal',
    'fifo',
    'delay',
    'transaction',
    'orphan',
    'simple',
    'tags',
    'sql',
    'topics',
    'refusals',
  ],
  singleAddress: false,
  parallel: 10,
  tools: ['cargo'],
  prepare,
  program: (scenario) => ({ command: join(WORK, 'debug', 'conform'), args: [scenario] }),
};
