/**
 * The steps of docs/migration.md, from two brokers of Apache RocketMQ 5.5.0 under its own client. Half way `raftmq migrate` and a
 * leader of RaftMQ are killed. Needs Linux with `unshare` and `ip`, Java 17 and Maven.
 *
 *   npm run build && node .build/test/conformance/remoting/migration.js
 *
 * Ends with exit code 0 only when each message was consumed once, here or there, in order and as it was sent.
 */
import { waitFor } from '@raftmq/base/testing';
import { DevCluster, RAFTMQ } from '@raftmq/simulator';
import { install, JARS } from '../../bench/peers/install.js';
import { runIsolated, workIsolated } from '../../bench/peers/isolated.js';
import { rocketMq } from '../../bench/peers/systems.js';
import { say } from '../../say.js';
import { builtJava, javaWith, launch, type Running } from './java.js';

const OLD = '127.0.0.1:9876';
const TIMEOUT_MS = 300_000;

async function hear({ lines }: Running, pattern: RegExp): Promise<void> {
  await waitFor(
    () => lines.some((line) => pattern.test(line) || line.startsWith('FAILED')),
    String(pattern),
    TIMEOUT_MS,
  ).finally(() => say(lines.join('\n')));
  if (!lines.some((line) => pattern.test(line)))
    throw new Error(`it did not come to ${String(pattern)}`);
}

async function move(): Promise<boolean> {
  say('starting both clusters');
  await rocketMq(
    ['broker-a', 'broker-b'].map((brokerName) => ({ brokerName, brokerFastFailureEnable: false })),
  );
  const cluster = await DevCluster.start({ groups: 2 });
  const fresh = cluster.ready().namesrv.join(';');
  const migrate = (): Running =>
    launch(
      process.execPath,
      [RAFTMQ, 'migrate', '--from', OLD, '--to', fresh, '--until-safe'],
      OLD,
    );
  const applications = builtJava(JARS.Remoting)(OLD, 'Moving', fresh);
  await hear(applications, /^RUNNING/);
  const first = migrate();
  await hear(first, /^copied [1-9].*are connected/);
  first.kill();
  const second = migrate();
  await hear(second, /^copied [1-9]/);
  await cluster.kill(await cluster.leader());
  applications.say('stop');
  await hear(second, /safe to switch/);
  await second.ended;
  applications.say('switch');
  await hear(applications, /^DONE/);
  say(await cluster.admin('dlq', 'list', 'plain'));
  await cluster.stop();
  return true;
}

if (process.argv.includes('--isolated')) workIsolated(move);
else {
  install('Remoting');
  javaWith(JARS.Remoting, ['Moving.java']);
  runIsolated('--isolated');
}
