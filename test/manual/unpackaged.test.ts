/*
 * RocketMQ's software that no package registry has, and that therefore no workflow runs. Build it
 * from source, and name the result in an environment variable: a test fails without its variable.
 * After a run, update the date in docs/reference/compatibility.md.
 */
import { benchmarkSuite } from '../conformance/remoting/benchmark-programs.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { testWith } from '../with-tools.js';
import { checkDashboard } from './dashboard.js';
import { checkExporter } from './exporter.js';

function required(variable: string, content: string): string {
  const value = process.env[variable] ?? '';
  if (value === '') throw new Error(`${variable} is not set; set it to ${content}`);
  return value;
}

testWith('jdk', 'maven', 'chromium')(
  'the Dashboard shows topics, consumers and messages, and resends a dead letter',
  () =>
    checkDashboard(
      required('RAFTMQ_TEST_DASHBOARD_CLASSPATH', 'the class path of apache/rocketmq-dashboard'),
    ),
  SUITE_TIMEOUT_MS,
);

testWith('jdk', 'maven')(
  'rocketmq-exporter exports offsets and rates',
  () =>
    checkExporter(
      required('RAFTMQ_TEST_EXPORTER_CLASSPATH', 'the class path of apache/rocketmq-exporter'),
    ),
  SUITE_TIMEOUT_MS,
);

benchmarkSuite('4.9.8', () =>
  required('RAFTMQ_TEST_EXAMPLE_JAR', 'lib/rocketmq-example-4.9.8.jar of that release'),
);
