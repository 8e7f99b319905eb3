/**
 * An application of rocketmq-spring against three replicas. Needs Java 11 and Maven.
 *
 *   npm run build && node .build/test/conformance/remoting/spring.js
 */
import { DevCluster } from '@raftmq/simulator';
import { say } from '../../say.js';
import { javaWith } from './java.js';

const VERSION = '2.3.6';

async function main(): Promise<void> {
  const java = javaWith(VERSION, ['Shop.java'], 'java-spring');
  const cluster = await DevCluster.start();
  try {
    for (const topic of ['news', 'steps', 'questions', 'shelf'])
      await cluster.admin('topic', 'create', topic, '--type', 'MIXED');
    const namesrv = cluster.ready().namesrv.join(';');
    const settings = [
      `name-server=${namesrv}`,
      'producer.group=shop',
      'pull-consumer.group=shelf',
      'pull-consumer.topic=shelf',
    ];
    const { lines, ended } = java(namesrv, 'Shop', ...settings.map((one) => `--rocketmq.${one}`));
    say(`rocketmq-spring ${VERSION} runs, for about a minute`);
    await ended;
    const ok = lines.includes('DONE');
    say(lines.filter((line) => !ok || line.startsWith('OK ')).join('\n'));
    process.exitCode = ok ? 0 : 1;
  } finally {
    await cluster.stop();
  }
}

void main();
