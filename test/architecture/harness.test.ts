import { expect, test } from '@jest/globals';
import { sources } from './sources.js';

/** Constructs a server, or has the command line of one. */
const STARTS_A_SERVER =
  /Broker\.start\(|new Namesrv\(|@raftmq\/testkit|\bstartConsole\b[^;]*'@raftmq\/console'|'mqbroker'|--(grpc|raft|namesrv)-port|(RAFTMQ|LAUNCHER|launcher), '(broker|namesrv|dev)'/;

/** The tests whose subject is a way of starting a server. */
const EXCEPTIONS = [
  'bad-input/open-files.test.ts', // Under `ulimit`.
  'cli/dev.test.ts',
  'cli/start-scripts.slow.test.ts',
  'deployment/broker-process.test.ts',
  'routing/namesrv.test.ts',
];

const FOLDER = 'test/integration/';
const filesWith = (pattern: RegExp): string[] =>
  sources
    .filter(({ path, text }) => path.startsWith(FOLDER) && pattern.test(text))
    .map(({ path }) => path.slice(FOLDER.length))
    .sort();

test('integration tests start servers only through test/harness', () => {
  expect(filesWith(STARTS_A_SERVER)).toEqual(EXCEPTIONS);
});

test('integration tests use temporaryDirectory and onCleanup instead of their own cleanup', () => {
  expect(filesWith(/\bmkdtemp|\bafterAll\(/)).toEqual([]);
});
