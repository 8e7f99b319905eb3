import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { type Variables } from './command.js';
import { COMMANDS } from './commands/catalog.js';
import { MQADMIN_EQUIVALENTS } from './java-equivalents.js';
import { LAUNCHER } from './launcher.js';
import { main } from './main.js';
import { MemoryOutput } from './testing.js';

const EXAMPLES = 'org.apache.rocketmq.example';
const base = mkdtempSync(join(tmpdir(), 'raftmq tools-'));
for (const name of ['bin', 'lib']) mkdirSync(join(base, name));
writeFileSync(join(base, 'lib', 'rocketmq-tools-5.5.0.jar'), '');
writeFileSync(join(base, 'bin', 'java'), '#!/bin/sh\nprintf "%s\\n" "$@" > "$0.args"; exit 7', {
  mode: 0o755,
});
afterAll(() => rmSync(base, { recursive: true }));

async function run(argv: string[], variables: Variables = {}): Promise<[number, string]> {
  const output = new MemoryOutput();
  const code = await main(argv, { variables, output, signal: new AbortController().signal });
  return [code, [...output.dataLines, ...output.noteLines].join('\n')];
}

test.each([
  ['mqadmin updatetopic -n localhost:9876 -t orders', 'topic create'],
  ['mqadmin help clusterList', 'cluster list'],
  ['mqadmin', '--help'],
  [`tools.sh -Xmx1g ${EXAMPLES}.benchmark.Consumer`, 'bench consume'],
  [`tools.sh ${EXAMPLES}.simple.AsyncProducer`, 'message send'],
])('without the jars, "%s" names raftmq %s', async (line, command) => {
  const text = new RegExp(`set ROCKETMQ_HOME.*\\n.*"raftmq ${command}"`);
  expect(await run(line.split(' '))).toEqual([2, expect.stringMatching(text)]);
});

test('with the jars and without Java, the error names JAVA_HOME', async () => {
  expect(await run(['mqadmin', 'topicList'], { ROCKETMQ_HOME: base, PATH: base })).toEqual([
    2,
    expect.stringMatching(/set JAVA_HOME.*\n.*"raftmq topic list"/),
  ]);
});

test('Java gets the arguments unchanged, and decides the exit code', async () => {
  const variables = { ROCKETMQ_HOME: base, JAVA_HOME: base, JAVA_OPT: ' -Da -Db', CLASSPATH: 'c' };
  expect(await run(['mqadmin', 'sendMessage', '-p', 'two words'], variables)).toEqual([7, '']);
  expect(readFileSync(join(base, 'bin', 'java.args'), 'utf8').split('\n')).toEqual([
    ...['-Da', '-Db', '-cp', `.:${base}/conf:${base}/lib/*:c`],
    ...['org.apache.rocketmq.tools.command.MQAdminStartup', 'sendMessage', '-p', 'two words', ''],
  ]);
});

test('the quickstart takes -n, and says that it does not read JAVA_OPT', async () => {
  const argv = ['tools.sh', `${EXAMPLES}.quickstart.Producer`, '-n', '127.0.0.1:1'];
  expect(await run(argv, { JAVA_OPT: '-Dtls.enable=true' })).toEqual([
    1,
    expect.stringMatching(/does not read JAVA_OPT.*127\.0\.0\.1:1\b/s),
  ]);
});

test('every suggested command exists', () => {
  const names = COMMANDS.map(({ name }) => name);
  expect(Object.keys(MQADMIN_EQUIVALENTS).filter((name) => !names.includes(name))).toEqual([]);
});

test('every script has a launcher for Windows', () => {
  const bin = dirname(LAUNCHER);
  const scripts = readdirSync(bin).filter((name) => /^mq\w+$/.test(name));
  for (const name of [...scripts, 'tools.sh', 'raftmq.js'])
    expect(readFileSync(join(bin, `${name.split('.')[0]}.cmd`), 'utf8').trim()).toBe(
      `@node "%~dp0${name}" %*`,
    );
});
