/* The programs of rocketmq-example 5.5.0, unmodified, and a stateful rocketmq-streams job. */
import { beforeAll, test } from '@jest/globals';
import { STEPS } from '../conformance/remoting/example-steps.js';
import { examplesJava, expectLine, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { runInNamespaces } from '../conformance/remoting/with-rocketmq.js';
import { describeWith } from '../with-tools.js';

describeWith(
  'jdk',
  'maven',
  'namespaces',
)("RocketMQ's example programs", () => {
  let lines: readonly string[] = [];
  beforeAll(async () => {
    // The namespaces have no network, so everything is downloaded first.
    examplesJava('examples');
    examplesJava('streams');
    ({ lines } = await runInNamespaces('conformance/remoting/examples.ts'));
  }, SUITE_TIMEOUT_MS);

  test.each(STEPS.map(({ program }) => program))('%s', (program) =>
    expectLine(lines, `OK ${program}`),
  );
});
