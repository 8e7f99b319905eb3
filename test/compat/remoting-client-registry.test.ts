/* The operator commands for connected clients see a real Java remoting client. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { remotingJava, SUITE_TIMEOUT_MS, type Running } from '../conformance/remoting/java.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

/** The topic, the producer group and the consumer group of `Watched.java`. */
const NAME = 'shop';
const TIMEOUT_MS = 300_000;

describeWith('jdk', 'maven')('a Java remoting client 5.5.0', () => {
  let cluster: Cluster | undefined;
  let application: Running | undefined;
  beforeAll(async () => {
    const java = remotingJava('5.5.0');
    cluster = await startCluster({ dev: true });
    application = java(cluster.nameserver.grpc, 'Watched');
  }, SUITE_TIMEOUT_MS);
  afterAll(async () => {
    application?.kill();
    await cluster?.stop();
  });

  /** Repeats a command until its output matches: a client registers with its heartbeats. */
  async function expectOutput(command: string, pattern: RegExp): Promise<void> {
    let output = '';
    const matches = async (): Promise<boolean> => {
      output = await cluster!.run(...command.split(' ')).catch(String);
      return pattern.test(output);
    };
    await waitFor(matches, command, TIMEOUT_MS).catch(() => expect(output).toMatch(pattern));
  }

  test('`raftmq client list` shows its consumer, with SDK, group, topic and filter', () =>
    expectOutput(
      `client list --group ${NAME}`,
      /^\S+@\S+ +PUSH_CONSUMER +remoting +JAVA 5\.5\.0 +127\.0\.0\.1:\d+ +shop +shop .*A \|\| B$/im,
    ));

  test('`raftmq client list` shows its producer', () =>
    expectOutput('client list', /^\S+@\S+ +PRODUCER +remoting +JAVA/im));

  test('`raftmq consumer stack` shows its threads', () =>
    expectOutput(
      `consumer stack --group ${NAME}`,
      /org\.apache\.rocketmq\.client\.impl\.consumer/,
    ));
});
