/* mqnamesrv, mqbroker and mqshutdown as processes. test/compat runs RocketMQ's examples on them. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { Producer } from '@raftmq/client';
import { autoClose, onCleanup, RAFTMQ, temporaryDirectory } from '../../harness/index.js';
import { sendFields, TestRemotingClient } from '../../harness/remoting-client.js';

const BIN = dirname(RAFTMQ);
const ports = new PortAllocator(loopbackPortIsFree, Math.random);
const listenPort = (): Promise<number> => ports.any((port) => [port - 2, port, port + 1]);

interface Program {
  readonly child: ChildProcess;
  readonly exited: Promise<number | null>;
  output: string;
}

let sandbox: string;
beforeEach(() => void (sandbox = temporaryDirectory()));

function start(command: string, args: readonly string[], variables = {}): Program {
  const PATH = [join(sandbox, 'bin'), BIN, dirname(process.execPath), process.env['PATH']].join(
    delimiter,
  );
  const child = spawn(command, args, { cwd: sandbox, env: { PATH, HOME: sandbox, ...variables } });
  const exited = once(child, 'close').then(([code]) => code as number | null);
  const program = { child, exited, output: '' };
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data) => (program.output += String(data)));
  onCleanup(() => {
    child.kill('SIGKILL');
    return exited;
  });
  return program;
}

async function finished(...command: Parameters<typeof start>): Promise<[number | null, string]> {
  const program = start(...command);
  return [await program.exited, program.output];
}

async function booted(program: Program, text = 'boot success'): Promise<Program> {
  const hasBooted = (): boolean => program.output.includes(text);
  await waitFor(() => hasBooted() || program.child.exitCode !== null, text);
  expect(program.output).toContain(text);
  return program;
}

async function send(port: number, topic: string): Promise<number> {
  const client = new TestRemotingClient(`127.0.0.1:${port}`);
  const fields = { ...sendFields(topic), c: 'TBW102' };
  const sent = client.call('SEND_MESSAGE_V2', fields, Buffer.from('body'));
  return (await sent.finally(() => client.socket.destroy())).code;
}

async function sendByGrpc(port: number, topic: string): Promise<void> {
  const producer = new Producer({ endpoints: `127.0.0.1:${port}` });
  await producer.start();
  await producer.send({ topic, body: 'body' }).finally(() => producer.close());
}

test('a broker boots, survives a hangup, stops, and runs again from its converted file', async () => {
  const namesrvPort = await ports.any();
  const port = await listenPort();
  const namesrvAddr = `localhost:${namesrvPort}`;
  const namesrv = await booted(start('sh', [join(BIN, 'mqnamesrv'), `listenPort=${namesrvPort}`]));
  expect(namesrv.output).toContain(
    `\nThe Name Server boot success. serializeType=JSON, address 127.0.0.1:${namesrvPort}\n`,
  );
  writeFileSync(join(sandbox, 'broker.conf'), `brokerName=b1\nlistenPort=${port}\ndeleteWhen=04\n`);
  const broker = await booted(start('mqbroker', ['-n', namesrvAddr, '-c', 'broker.conf']));
  const line = `\nThe broker[b1, 127.0.0.1:${port}] boot success. serializeType=JSON and name server is ${namesrvAddr}\n`;
  expect(broker.output).toContain(line);
  // A script that waits for the line can send at once.
  const lookup = new TestRemotingClient(`127.0.0.1:${namesrvPort}`);
  const route = lookup.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'TBW102' });
  expect(await route.finally(() => lookup.socket.destroy())).toMatchObject({
    brokerDatas: [{ brokerAddrs: { 0: `127.0.0.1:${port}` } }],
  });
  broker.child.kill('SIGHUP');
  expect([await send(port, 'first'), await send(port - 2, 'first')]).toEqual([0, 0]);
  await sendByGrpc(port, 'first');

  expect(await finished('mqshutdown', ['proxy'])).toEqual([1, 'No mqproxy running.\n']);
  const { pid } = broker.child;
  expect(await finished('mqshutdown', ['broker'])).toEqual([
    0,
    `The mqbroker(${pid}) is running...\nSend shutdown request to mqbroker(${pid}) OK\n`,
  ]);
  expect([await broker.exited, namesrv.child.exitCode]).toEqual([0, null]);
  const log = readFileSync(join(sandbox, 'logs', 'rocketmqlogs', 'broker.log'), 'utf8');
  expect(log).toContain(line);
  expect(log).toMatch(/stopping.*mqshutdown/);

  await finished('sh', ['-c', `node "${RAFTMQ}" config convert broker.conf > broker.yaml`]);
  expect(readFileSync(join(sandbox, 'broker.yaml'), 'utf8')).toMatch(/^retentionHours: .04.$/m);
  await booted(start('node', [RAFTMQ, 'broker', '--config', 'broker.yaml']), '"ready":true');
  const client = new TestRemotingClient(`127.0.0.1:${port}`);
  expect(
    (await client.pull('first').finally(() => client.socket.destroy())).length,
  ).toBeGreaterThan(1);
  expect(await finished('mqshutdown', ['broker'])).toEqual([1, 'No mqbroker running.\n']);
  expect((await finished('mqshutdown', ['namesrv']))[0]).toBe(0);
  expect(await namesrv.exited).toBe(0);
  expect(readdirSync(join(sandbox, '.raftmq', 'run'))).toEqual([]);
});

test("DLedger replicas learn each other's client ports, forward sends to the leader, and drain", async () => {
  const clientPorts = [await listenPort(), await listenPort(), await listenPort()];
  const peers = [];
  for (const id of [0, 1, 2]) peers.push(`n${id}-127.0.0.1:${await ports.any()}`);
  const common = ['enableDLegerCommitLog=true', `dLegerPeers=${peers.join(';')}`];
  const namesrvPort = await ports.any();
  await booted(start('mqnamesrv', [`listenPort=${namesrvPort}`]));
  common.push(`namesrvAddr=127.0.0.1:${namesrvPort}`);
  // The first replica has its own HOME, so mqshutdown can stop it alone.
  const first = { HOME: temporaryDirectory(), RAFTMQ_MAX_DRAIN_MS: '10m' };
  const replicas = [];
  // Each replica reports its boot before the next one starts.
  for (const [id, port] of clientPorts.entries()) {
    const own = [`dLegerSelfId=n${id}`, `listenPort=${port}`, `storePathRootDir=n${id}`];
    replicas.push(await booted(start('mqbroker', [...common, ...own], id === 0 ? first : {})));
  }
  for (const replica of replicas) await booted(replica, '"ready":true');
  for (const port of clientPorts) {
    expect(await send(port, 'replicated')).toBe(0);
    await sendByGrpc(port, 'replicated');
  }
  const client = autoClose(new TestRemotingClient(`127.0.0.1:${clientPorts[0]}`));
  await client.send('replicated', 'before');
  const waiting = await booted(start('mqshutdown', ['broker'], first), 'Waiting up to 600 s');
  await client.send('replicated', 'during');
  expect([(await finished('mqshutdown', ['broker'], first))[0], await waiting.exited]).toEqual([
    0, 0,
  ]);
  expect((await finished('mqshutdown', ['broker']))[0]).toBe(0);
  expect(await Promise.all(replicas.map(({ exited }) => exited))).toEqual([0, 0, 0]);
});

test('a broker without a running NameServer says that it serves no remoting client', async () => {
  const args = ['-n', `127.0.0.1:${await ports.any()}`, `listenPort=${await listenPort()}`];
  const broker = await booted(start('mqbroker', args), 'serves no remoting client');
  expect(broker.output).toContain('boot success');
});

test('mqshutdown leaves other processes alone, and a server stops only for its token', async () => {
  const namesrv = await booted(start('mqnamesrv', ['listenPort=0']));
  const directory = join(sandbox, '.raftmq', 'run');
  const path = join(directory, readdirSync(directory)[0]!);
  const file = JSON.parse(readFileSync(path, 'utf8')) as { port: number; token: string };
  await once(connect(file.port, '127.0.0.1').resume().end('0'.repeat(file.token.length)), 'close');

  // A killed broker left its file, and other programs now have its process ID and its port.
  let received = '';
  const other = createServer((socket) =>
    socket.on('data', (data) => (received += String(data))).write('hello'),
  );
  await once(other.listen(0, '127.0.0.1'), 'listening');
  const { port } = other.address() as AddressInfo;
  const stale = {
    kind: 'broker',
    hostname: hostname(),
    pid: namesrv.child.pid,
    port,
    id: 'x',
    token: 'y',
  };
  writeFileSync(join(directory, 'x.json'), JSON.stringify(stale));
  expect(await finished('mqshutdown', ['broker'])).toEqual([1, 'No mqbroker running.\n']);
  other.close();
  expect([received, readdirSync(directory).length]).toEqual(['', 1]);
  expect((await finished('mqshutdown', ['namesrv']))[0]).toBe(0);
});

test("the image's entry point takes raftmq's arguments and RocketMQ's commands", async () => {
  mkdirSync(join(sandbox, 'bin'));
  symlinkSync(RAFTMQ, join(sandbox, 'bin', 'raftmq'));
  const run = async (args: string, variables = {}): Promise<string> =>
    (
      await finished('sh', [join(BIN, 'container-entrypoint.sh'), ...args.split(' ')], variables)
    )[1];
  expect(await run('--version')).toMatch(/^raftmq \d/);
  for (const command of ['sh mqnamesrv', './mqnamesrv', 'mqnamesrv'])
    expect(await run(`${command} -m`)).toContain('bindAddress=127.0.0.1\n');
  expect(await run('sh mqbroker -c ../conf/broker.conf -p')).toContain('nothing is mounted');
  mkdirSync(join(sandbox, 'conf'));
  writeFileSync(join(sandbox, 'conf', 'broker.conf'), 'brokerName=mounted');
  const variables = {
    ROCKETMQ_HOME: sandbox,
    NAMESRV_ADDR: 'rmqnamesrv:9876',
    RAFTMQ_CLUSTER_SECRET: 'dummy'.repeat(8),
    RAFTMQ_ALLOW_ANONYMOUS: 'true',
  };
  const printed = await run('sh mqbroker -c ../conf/broker.conf -p', variables);
  expect(printed).toContain('brokerName=mounted\n');
  expect(await run('sh mqbroker --enable-proxy -p', variables)).toContain('does not read it');
  expect(printed).toContain('bindAddress=0.0.0.0\n');
  expect(printed).toContain('namesrvAddr=rmqnamesrv:9876\n');
  expect(printed).not.toContain('dummy');
});

test('servers with the secret in a variable enforce the users of broker.conf', async () => {
  const namesrvPort = await ports.any();
  const port = await listenPort();
  const variables = { RAFTMQ_CLUSTER_SECRET: 'dummy'.repeat(8), RAFTMQ_HOST: '127.0.0.1' };
  const user = { username: 'root', password: 'dummy-password' };
  const conf = `listenPort=${port}\naclEnable=true\ninitAuthenticationUser=${JSON.stringify(user)}`;
  writeFileSync(join(sandbox, 'broker.conf'), conf);
  await booted(start('mqnamesrv', [`listenPort=${namesrvPort}`], variables));
  await booted(
    start('mqbroker', ['-n', `localhost:${namesrvPort}`, '-c', 'broker.conf'], variables),
  );
  expect(await send(port, 'guarded')).toBe(16);
  const admin = { RAFTMQ_USER: user.username, RAFTMQ_PASSWORD: user.password };
  const args = [RAFTMQ, 'topic', 'create', 'guarded', '--namesrv', `localhost:${namesrvPort}`];
  expect(await finished('node', args, admin)).toEqual([0, expect.stringContaining('guarded')]);
});
