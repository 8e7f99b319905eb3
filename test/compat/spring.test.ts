/* A rocketmq-spring application (`Shop.java`) against three replicas. */
import { beforeAll, test } from '@jest/globals';
import { expectLine, springJava, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { startCluster } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

const VERSION = '2.3.6';

describeWith('jdk', 'maven')(`rocketmq-spring ${VERSION}`, () => {
  let lines: readonly string[] = [];
  beforeAll(async () => {
    const java = springJava(VERSION);
    const cluster = await startCluster({ dev: true });
    try {
      for (const topic of ['news', 'steps', 'questions', 'shelf'])
        await cluster.run('topic', 'create', topic, '--type', 'MIXED');
      const namesrv = cluster.nameserver.grpc;
      const settings = [
        `name-server=${namesrv}`,
        'producer.group=shop',
        // The default of 3 s is too short for the first send on a busy machine.
        'producer.send-message-timeout=60000',
        'pull-consumer.group=shelf',
        'pull-consumer.topic=shelf',
      ];
      const program = java(namesrv, 'Shop', ...settings.map((one) => `--rocketmq.${one}`));
      lines = program.lines;
      await program.ended;
    } finally {
      await cluster.stop();
    }
  }, SUITE_TIMEOUT_MS);

  test.each([
    ['a converted payload and a tag filter', '{"price":3}'],
    ['a one-way send', 'one-way'],
    ['a batch', 'batch, batch'],
    ['a delayed message', 'sooner, later'],
    ['a retry', 'retried'],
    ['an orderly listener', 'made, paid, shipped'],
    ['request and reply', 'reply to this'],
    ['transactions, with a check', 'COMMIT, UNKNOWN'],
    ['the pull consumer of the template', 'pulled'],
  ])('%s', (_, received) => expectLine(lines, `OK ${received}`));

  test('the application finishes', () => expectLine(lines, 'DONE'));
});
