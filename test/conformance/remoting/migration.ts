/*
 * Follows the copying migration of docs/operate/migration.md from two brokers of Apache RocketMQ that serve `Moving.java`. Halfway,
 * `raftmq migrate` and a RaftMQ leader are killed. Prints `OK <step>` after each step.
 * test/jobs/migration.test.ts starts it in Linux namespaces.
 */
import { waitFor } from '@raftmq/base/testing';
import { JARS } from '../../bench/peers/install.js';
import { workIsolated } from '../../bench/peers/isolated.js';
import { rocketMq } from '../../bench/peers/systems.js';
import { RAFTMQ, startCluster } from '../../harness/index.js';
import { say } from '../../say.js';
import { launch, remotingJava, type Running } from './java.js';

const OLD = '127.0.0.1:9876';
const TIMEOUT_MS = 300_000;

async function waitForLine({ lines }: Running, pattern: RegExp): Promise<void> {
  await waitFor(
    () => lines.some((line) => pattern.test(line) || line.startsWith('FAILED')),
    String(pattern),
    TIMEOUT_MS,
  ).finally(() => say(lines.join('\n')));
  if (!lines.some((line) => pattern.test(line)))
    throw new Error(`the program failed before it printed ${String(pattern)}`);
}

async function move(): Promise<boolean> {
  say('starting both clusters');
  // The JVMs of RocketMQ start faster without the optimizing compiler.
  process.env['JDK_JAVA_OPTIONS'] = '-XX:TieredStopAtLevel=1';
  await rocketMq(
    ['broker-a', 'broker-b'].map((brokerName) => ({ brokerName, brokerFastFailureEnable: false })),
  );
  const cluster = await startCluster({ dev: true, groups: 2 });
  const fresh = cluster.nameserver.grpc;
  const migrate = (): Running =>
    launch(
      process.execPath,
      [RAFTMQ, 'migrate', 'copy', '--from', OLD, '--to', fresh, '--until-safe'],
      OLD,
    );
  const applications = remotingJava(JARS.Reference)(OLD, 'Moving', fresh);
  await waitForLine(applications, /^RUNNING/);
  const first = migrate();
  await waitForLine(first, /^copied [1-9].*are connected/);
  say('OK copying');
  first.kill();
  const second = migrate();
  await waitForLine(second, /^copied [1-9]/);
  say('OK resumed');
  await (await cluster.leader()).kill();
  applications.writeLine('stop');
  await waitForLine(second, /safe to switch/);
  await second.ended;
  say('OK safe');
  applications.writeLine('switch');
  await waitForLine(applications, /^DONE/);
  say('OK consumed');
  say(await cluster.run('dlq', 'list', 'plain'));
  say('OK dead letters');
  await cluster.stop();
  return true;
}

workIsolated(move);
