/*
 * RocketMQ's Dashboard and Prometheus exporter. No registry has them, so each is tested only when an
 * environment variable gives the class path of a build from source.
 */
import { waitFor } from '@raftmq/base/testing';
import { remotingJava, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { startCluster } from '../harness/index.js';
import { type Tool } from '../tools.js';
import { testWith } from '../with-tools.js';
import { checkDashboard } from './dashboard.js';
import { checkExporter } from './exporter.js';

testWith('jdk', 'maven')(
  'the application that both of them monitor produces a dead letter',
  async () => {
    const java = remotingJava('5.5.0');
    const cluster = await startCluster({ dev: true });
    const application = java(cluster.nameserver.grpc, 'Watched');
    try {
      await waitFor(() => application.lines.includes('READY'), 'a dead letter', 300_000);
    } finally {
      application.kill();
      await cluster.stop();
    }
  },
  SUITE_TIMEOUT_MS,
);

function testWithClassPath(
  title: string,
  variable: string,
  tools: readonly Tool[],
  check: (classPath: string) => Promise<void>,
): void {
  const classPath = process.env[variable] ?? '';
  if (classPath === '') process.stderr.write(`Not tested, as ${variable} is not set: ${title}\n`);
  else testWith('jdk', 'maven', ...tools)(title, () => check(classPath), SUITE_TIMEOUT_MS);
}

testWithClassPath(
  'the Dashboard shows topics, consumers and messages, and resends a dead letter',
  'RAFTMQ_TEST_DASHBOARD_CLASSPATH',
  ['chromium'],
  checkDashboard,
);
testWithClassPath(
  'rocketmq-exporter exports offsets and rates',
  'RAFTMQ_TEST_EXPORTER_CLASSPATH',
  [],
  checkExporter,
);
