/* The steps of docs/operate/migration.md, from a real Apache RocketMQ cluster. */
import { beforeAll, test } from '@jest/globals';
import { expectLine, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { runWithRocketMq } from '../conformance/remoting/with-rocketmq.js';
import { describeWith } from '../with-tools.js';

describeWith(
  'jdk',
  'maven',
  'namespaces',
)('raftmq migrate from Apache RocketMQ 5.5.0', () => {
  let lines: readonly string[] = [];
  beforeAll(async () => {
    ({ lines } = await runWithRocketMq('conformance/remoting/migration.ts'));
  }, SUITE_TIMEOUT_MS);

  test.each([
    ['copies while the applications run', 'copying'],
    ['resumes after it was killed', 'resumed'],
    ['reports when it is safe to switch, also after a leader kill', 'safe'],
    ['each message is consumed once, in order and unchanged', 'consumed'],
    ['the dead-letter queue can be listed afterwards', 'dead letters'],
  ])('%s', (_, step) => expectLine(lines, `OK ${step}`));
});
