/* RocketMQ's remoting clients with right, wrong, missing and insufficient credentials. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { CHECKOUT } from '../checkout.js';
import {
  ACCESS_CASES,
  APPLICATION,
  createUsers,
  prepareAccess,
  refusalIsLogged,
} from '../conformance/harness/access.js';
import {
  expectLine,
  type Java,
  launch,
  remotingJava,
  SUITE_TIMEOUT_MS,
} from '../conformance/remoting/java.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { buildGo, type Tool } from '../tools.js';
import { describeWith } from '../with-tools.js';

const CASES = ACCESS_CASES.map(({ name, user, password }) => `${name}:${user}:${password}`);
const BODIES = ['stored', 'sent', 'committed'];
const DELIVERIES = BODIES.flatMap((body) => [
  `got right ${body}`,
  `got right ${body} again`,
  `got orderly ${body}`,
]);

function goProgram(): Java {
  const program = join(CHECKOUT, '.build', 'go-remoting-access');
  buildGo(join(CHECKOUT, 'test', 'conformance', 'go-remoting', 'access'), program);
  return (namesrv, _class, ...args) => launch(program, args, namesrv);
}

function accessSuite(client: string, tools: readonly Tool[], build: () => Java): void {
  describeWith(...tools)(client, () => {
    let cluster: Cluster;
    let lines: readonly string[] = [];

    beforeAll(async () => {
      const start = build();
      cluster = await startCluster({ dev: true, secure: true, replicas: 1 });
      const admin = new AdminClient({
        endpoints: cluster.endpoints,
        credentials: cluster.credentials,
      });
      await createUsers(admin).finally(() => admin.close());
      await prepareAccess(cluster, 'orders');
      const program = start(cluster.nameserver.grpc, 'Access', 'orders', ...CASES);
      ({ lines } = program);
      // The tests name the lines that are missing.
      await Promise.race([
        waitFor(() => DELIVERIES.every((line) => lines.includes(line)), 'all deliveries'),
        program.ended,
      ]).catch(() => undefined);
      program.kill();
      await program.ended;
    }, SUITE_TIMEOUT_MS);
    afterAll(() => cluster?.stop());

    test('right credentials: sends, commits, retries and consumes in order', () => {
      for (const line of ['send right ok', ...DELIVERIES]) expectLine(lines, line);
    });

    test.each(ACCESS_CASES.filter((one) => one !== APPLICATION))(
      '$title: the send fails, the consumer starts and gets nothing, and the broker logs why',
      async (one) => {
        expect(lines.find((line) => line.startsWith(`send ${one.name} `))).toContain(one.send!);
        expectLine(lines, `started ${one.name}`);
        expect(lines.filter((line) => line.startsWith(`got ${one.name} `))).toEqual([]);
        await refusalIsLogged(cluster, one);
      },
    );
  });
}

accessSuite('Java remoting client 4.9.8', ['jdk', 'maven'], () => remotingJava('4.9.8'));
accessSuite('Java remoting client 5.5.0', ['jdk', 'maven'], () => remotingJava('5.5.0'));
accessSuite('Go remoting client', ['go'], goProgram);
