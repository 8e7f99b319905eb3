/* RocketMQ's Go remoting client against three replicas. */
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { expectLine, launch, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { startCluster } from '../harness/index.js';
import { buildGo } from '../tools.js';
import { testWith } from '../with-tools.js';

testWith('go')(
  'Go remoting client: sends, a batch, compression, a delay, a retry and transactions',
  async () => {
    const program = join(CHECKOUT, '.build', 'go-remoting');
    buildGo(join(CHECKOUT, 'test', 'conformance', 'go-remoting'), program);
    const cluster = await startCluster({ dev: true, settings: { transactionCheckFirstMs: '3s' } });
    const { lines, ended } = launch(program, [], cluster.nameserver.grpc);
    const code = await ended.finally(() => cluster.stop());
    expectLine(lines, 'OK 106 messages came, each once');
    expect(code).toBe(0);
  },
  SUITE_TIMEOUT_MS,
);
