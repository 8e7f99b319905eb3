/*
 * What a developer does with the release archive for Windows: RocketMQ's tutorial, and then the
 * failover of the quickstart. It uses the default ports, so run it in its own network namespace.
 *
 *   node developer-day.js ARCHIVE NODE_VERSION
 */
import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from 'node:assert';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { Producer, SimpleConsumer, type RaftGroupStatus } from '@raftmq/client';
import { say } from '../say.js';
import { runTool } from '../tools.js';
import { Wine, type WindowsProgram } from './wine.js';

const USER = '张 三';
const FOLDER = '消息 队列';
const START_TIMEOUT_MS = 300_000;
const EXAMPLES = '.\\bin\\tools.cmd org.apache.rocketmq.example.quickstart';
const BROKER = '.\\bin\\mqbroker.cmd -n localhost:9876 autoCreateTopicEnable=true';
/** The acknowledged sends before the kill of the leader, and again after it. */
const SEND_COUNT = 500;
const SENDER_COUNT = 8;

interface ReadyFile {
  readonly endpoints: string;
  readonly nodes: readonly { kind: string; id: number; pid: number }[];
}

const [archive = '', nodeVersion = ''] = process.argv.slice(2);
const wine = new Wine(nodeVersion, { USER, NAMESRV_ADDR: 'localhost:9876' });
const home = join(wine.driveC, FOLDER, basename(archive).replace('-windows-x64.zip', ''));

const start = (line: string): WindowsProgram => wine.start(['cmd', '/c', line], home);

/** Runs a command line that must succeed, and returns its output. */
async function run(line: string): Promise<string> {
  const program = start(line);
  strictEqual(await program.exitCode, 0, `${line} failed:\n${program.output()}`);
  return program.output();
}

async function startServer(line: string, readyText: string): Promise<WindowsProgram> {
  const server = start(line);
  const isReady = (): boolean => {
    ok(!server.hasExited(), `${line} exited:\n${server.output()}`);
    return server.output().includes(readyText);
  };
  await waitFor(isReady, `the start of ${line}`, START_TIMEOUT_MS);
  return server;
}

function requireNoWarning(output: string): void {
  const warnings = output
    .split('\n')
    .filter((line) => /\bwarn|"level":"(error|fatal)"/i.test(line));
  deepStrictEqual(warnings, [], `a healthy start printed:\n${warnings.join('\n')}`);
}

/** Runs one of RocketMQ's examples, and returns the IDs of the messages that it printed. */
async function example(args: string): Promise<string[]> {
  const ids = (await run(`${EXAMPLES}.${args}`)).match(/(?<=\bmsgId=)\w+/g) ?? [];
  return [...new Set(ids)].sort();
}

async function send(): Promise<string[]> {
  const ids = await example('Producer');
  strictEqual(ids.length, 1_000);
  return ids;
}

async function receive(ids: readonly string[]): Promise<void> {
  deepStrictEqual(await example(`Consumer --count ${ids.length}`), ids.toSorted());
}

async function tutorial(): Promise<void> {
  const namesrv = await startServer('.\\bin\\mqnamesrv.cmd', 'boot success');
  const first = await startServer(BROKER, '"ready":true');
  requireNoWarning(namesrv.output() + first.output());
  ok(existsSync(join(wine.driveC, 'users', USER, 'store')), "the data is in the user's folder");
  await receive(await send());
  say('sent and received 1000 messages');

  requireNoWarning((await startServer('.\\bin\\raftmq.cmd console', ':8080')).output());
  match(await (await fetch('http://127.0.0.1:8080/')).text(), /<html/);
  say('the console responds');

  const second = start(`${BROKER} listenPort=11911`);
  await waitFor(() => second.hasExited(), 'the exit of a second broker on the same data');
  notStrictEqual(await second.exitCode, 0);
  match(second.output(), /store is in use by process/);
  say('a second broker on the same data is refused');

  const beforeKill = await send();
  await run(`taskkill /f /pid ${/"pid":(\d+)/.exec(first.output())![1]!}`);
  await first.exitCode;
  const restarted = await startServer(BROKER, '"ready":true');
  await receive([...beforeKill, ...(await send())]);
  say('received 2000 messages after a kill and a restart');

  for (const [name, server] of Object.entries({ broker: restarted, namesrv })) {
    await run(`.\\bin\\mqshutdown.cmd ${name}`);
    strictEqual(await server.exitCode, 0, server.output());
  }
  say('mqshutdown stopped both servers');
}

async function raftStatus(): Promise<RaftGroupStatus> {
  const output = await run('.\\bin\\raftmq.cmd raft status --json');
  return (JSON.parse(output) as { groups: RaftGroupStatus[] }).groups[0]!;
}

/** Sends until enough messages are acknowledged after `interrupt`, and returns all such bodies. */
async function sendAround(endpoints: string, interrupt: () => Promise<void>): Promise<Set<string>> {
  const producer = new Producer({ endpoints });
  await producer.start();
  const acknowledged = new Set<string>();
  let isSending = true;
  const senders = Array.from({ length: SENDER_COUNT }, async (_, sender) => {
    for (let i = 0; isSending; i++) {
      const body = `${sender}-${i}`;
      // A send may fail during the election.
      const receipt = await producer.send({ topic: 'orders', body }).catch(() => null);
      if (receipt !== null) acknowledged.add(body);
    }
  });
  const moreSends = (wanted = acknowledged.size + SEND_COUNT): Promise<unknown> =>
    waitFor(() => acknowledged.size >= wanted, `${wanted} acknowledged sends`);
  await moreSends();
  await interrupt();
  await moreSends();
  isSending = false;
  await Promise.all(senders);
  await producer.close();
  return acknowledged;
}

async function failover(): Promise<void> {
  const dev = await startServer(
    '.\\bin\\raftmq.cmd dev --data data --ready-file ready.json',
    'Ctrl-C',
  );
  const logs = join(home, 'data', 'logs');
  const nodeOutputs = readdirSync(logs).map((name) => readFileSync(join(logs, name), 'utf8'));
  requireNoWarning([dev.output(), ...nodeOutputs].join('\n'));
  const readyFile = join(home, 'ready.json');
  await waitFor(() => existsSync(readyFile));
  const { endpoints, nodes } = JSON.parse(readFileSync(readyFile, 'utf8')) as ReadyFile;
  await run('.\\bin\\raftmq.cmd topic create orders');

  let killedTerm = 0;
  const missing = await sendAround(endpoints, async () => {
    const { term, leader } = await raftStatus();
    const { pid } = nodes.find(({ kind, id }) => kind === 'broker' && id === leader)!;
    await run(`taskkill /f /pid ${pid}`);
    killedTerm = term;
  });
  const count = missing.size;
  const consumer = new SimpleConsumer({
    endpoints,
    group: 'check',
    subscriptions: { orders: '*' },
  });
  await consumer.start();
  await waitFor(async () => {
    const messages = await consumer.receive(32, 600_000);
    for (const { body } of messages) missing.delete(body.toString());
    await Promise.all(messages.map((message) => consumer.ack(message)));
    return missing.size === 0;
  }, `all ${count} acknowledged messages`);
  await consumer.close();

  await waitFor(async () => {
    const { term, replicas } = await raftStatus();
    ok(term > killedTerm, 'the kill has caused an election');
    return replicas.every(({ up, digest }) => up && digest === replicas[0]!.digest);
  }, 'three replicas with the same state');
  say(`received all ${count} acknowledged messages after a kill of the leader`);
}

async function main(): Promise<void> {
  process.on('exit', () => wine.close());
  runTool('unzip', ['-q', archive, '-d', join(wine.driveC, FOLDER)]);
  match(await run('node --version'), new RegExp(`^v${nodeVersion}\\.`));
  // A broker would start without these two.
  await run('node --require @node-rs/crc32 --require lz4-napi --eval 0');
  await tutorial();
  await failover();
  // The console and the local cluster still run.
  process.exit(0);
}

void main();
