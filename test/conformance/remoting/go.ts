/**
 * RocketMQ's classic Go client against three replicas: sends, a retry and transactions. Needs Go.
 *
 *   npm run build && node .build/test/conformance/remoting/go.js
 *
 * Ends with exit code 0 only when exactly the messages came that should.
 */
import { join } from 'node:path';
import { DevCluster } from '@raftmq/simulator';
import { build } from '../harness/build.js';
import { CHECKOUT, launch } from './java.js';
import { say } from '../../say.js';

async function main(): Promise<void> {
  const program = join(CHECKOUT, '.build', 'go-remoting');
  const cwd = join(CHECKOUT, 'test', 'conformance', 'go-remoting');
  const failure = build('go', ['build', '-mod=readonly', '-o', program, '.'], { cwd });
  if (failure !== null) throw new Error(failure);
  const cluster = await DevCluster.start({ set: ['transactionCheckFirstMs=3s'] });
  const { lines, ended } = launch(program, [], cluster.ready().namesrv.join(';'));
  await ended.finally(() => cluster.stop());
  say(lines.join('\n'));
  process.exitCode = lines.some((line) => line.startsWith('OK ')) ? 0 : 1;
}

void main();
