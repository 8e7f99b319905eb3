/* Suites that run RocketMQ's Java remoting client against three replicas. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { compiled } from '../../checkout.js';
import { startCluster } from '../../harness/index.js';
import { describeWith, testWith } from '../../with-tools.js';
import {
  expectLine,
  launch,
  remotingJava,
  SUITE_TIMEOUT_MS,
  type ClientVersion,
  type Running,
} from './java.js';

const QUICKSTART = 'org.apache.rocketmq.example.quickstart';
const QUICKSTART_MESSAGES = 1_000;
/** Starting a JVM with dozens of clients takes minutes on an overloaded machine. */
const TIMEOUT_MS = 400_000;
const SETTINGS = {
  transactionCheckFirstMs: '3s',
  transactionCheckIntervalMs: '3s',
  defaultMessageRequestMode: 'POP',
};

const SINCE_4 = [
  'sync',
  'async-and-one-way',
  'batch',
  'compressed',
  'orderly',
  'delay-level',
  'transaction',
  'retry-and-dead-letter',
  'sql',
  'broadcast',
  'rebalance',
  'lite-pull',
  'request-reply',
  'lite-pull-assign',
  'reset',
  'trace',
];
const SINCE_5 = ['timer-and-recall', 'pop', 'compressed-LZ4', 'compressed-ZSTD'];
const PROGRAMS = {
  '4.9.8': { mainClass: 'Version4', scenarios: SINCE_4 },
  '5.5.0': { mainClass: 'Version5', scenarios: [...SINCE_4, ...SINCE_5] },
};

const ROUNDS = {
  calm: 'with TLS and compact headers',
  restarted: 'the leader is killed halfway and restarts',
  lost: 'the leader is killed halfway and stays down',
};

/** Runs all scenarios of `Version4.java` or `Version5.java` at once, and declares a test for each. */
export function scenarioSuite(version: ClientVersion, round: keyof typeof ROUNDS): void {
  const { mainClass, scenarios } = PROGRAMS[version];
  describeWith('jdk', 'maven')(`Java remoting client ${version}, ${ROUNDS[round]}`, () => {
    let lines: readonly string[] = [];
    beforeAll(async () => {
      const java = remotingJava(version);
      const cluster = await startCluster({ dev: true, settings: SETTINGS });
      const options =
        round === 'calm' ? ['-Dtls.enable=true', '-Drocketmq.serialize.type=ROCKETMQ'] : [];
      const program = java(cluster.nameserver.grpc, ...options, mainClass);
      lines = program.lines;
      const secondHalf = (word: string): Promise<unknown> => {
        program.writeLine(word);
        return program.ended;
      };
      try {
        await waitFor(() => lines.includes('HALF'), 'all scenarios are halfway', TIMEOUT_MS);
        const leader = await cluster.leader();
        if (round === 'calm') await secondHalf('calm');
        else if (round === 'lost') await leader.whileDown(() => secondHalf('killed'));
        else await leader.kill().then(() => secondHalf('killed'));
      } catch (cause) {
        throw new Error(`${String(cause)}\n${lines.join('\n')}`, { cause });
      } finally {
        program.kill();
        await cluster.stop();
      }
    }, SUITE_TIMEOUT_MS);

    test.each(scenarios)('%s', (name) => expectLine(lines, `OK ${name}`));

    test('the program finishes, and has no scenario that is missing here', () => {
      const names = lines.flatMap((line) => /^(?:OK|FAILED) ([\w-]+)/.exec(line)?.[1] ?? []);
      expect(names.sort()).toEqual([...scenarios].sort());
      expect(lines).toContainEqual(expect.stringMatching(/^DONE /));
    });
  });
}

const idsIn = ({ lines }: Running, pattern: RegExp): Set<string> =>
  new Set(lines.flatMap((line) => pattern.exec(line)?.[1] ?? []));

/**
 * Runs the Producer and the Consumer of RocketMQ's quickstart. The Producer does not repeat a
 * failed send, so after a leader kill only the acknowledged messages are expected.
 */
export function quickstartTest(version: ClientVersion, { kill }: { kill: boolean }): void {
  testWith('jdk', 'maven')(
    `the quickstart with the Java remoting client ${version}${kill ? `, ${ROUNDS.restarted}` : ''}`,
    async () => {
      const java = remotingJava(version);
      const cluster = await startCluster({ dev: true });
      const namesrv = cluster.nameserver.grpc;
      const programs: Running[] = [];
      try {
        const leader = await cluster.leader();
        const producer = java(namesrv, `${QUICKSTART}.Producer`);
        programs.push(producer);
        const sentIds = (): string[] => [...idsIn(producer, /SEND_OK, msgId=(\w+)/)];
        let minSent = QUICKSTART_MESSAGES;
        if (kill) {
          const isHalfway = (): boolean => sentIds().length >= QUICKSTART_MESSAGES / 2;
          await waitFor(isHalfway, 'half of the messages are sent', TIMEOUT_MS);
          await leader.kill();
          minSent = sentIds().length + 1;
        }
        await producer.ended;
        const sent = sentIds();
        expect(sent.length).toBeGreaterThanOrEqual(minSent);
        const consumer = java(namesrv, `${QUICKSTART}.Consumer`);
        programs.push(consumer);
        const hasAll = (): boolean => {
          const received = idsIn(consumer, /UNIQ_KEY=(\w+)/);
          return sent.every((id) => received.has(id));
        };
        await waitFor(hasAll, 'the consumer has all messages', TIMEOUT_MS);
      } catch (cause) {
        const other = programs.flatMap(({ lines }) => lines.filter((line) => !/msgId=/.test(line)));
        throw new Error(`${String(cause)}\n${other.slice(0, 60).join('\n')}`, { cause });
      } finally {
        for (const program of programs) program.kill();
        await cluster.stop();
      }
    },
    SUITE_TIMEOUT_MS,
  );
}

/**
 * Runs `crossed.ts` and declares a test for each of its topics. It is a separate process because
 * the Node.js SDK keeps reconnecting after its cluster has stopped.
 */
export function crossedSuite(version: ClientVersion): void {
  describeWith('jdk', 'maven')(`Java remoting client ${version} with the Node.js gRPC SDK`, () => {
    let program: Running;
    beforeAll(async () => {
      remotingJava(version);
      program = launch(process.execPath, [compiled('conformance/remoting/crossed.ts'), version]);
      await program.ended;
    }, SUITE_TIMEOUT_MS);

    const kinds = ['normal', 'ordered', 'delayed', 'transactional'];
    test.each([...kinds, 'lz4', 'zstd'])('%s messages from remoting to gRPC', (kind) =>
      expectLine(program.lines, `OK ${kind}-to-v5`),
    );
    test.each([...kinds, 'gzip'])('%s messages from gRPC to remoting', (kind) =>
      expectLine(program.lines, `OK ${kind}-to-remoting`),
    );
    test.each(['normal', 'ordered'])(
      'a group of %s messages moves from remoting to gRPC members through a leader kill',
      (kind) => expectLine(program.lines, `OK ${kind}-moving`),
    );
    test('the program finishes', () => expectLine(program.lines, 'DONE'));
  });
}
