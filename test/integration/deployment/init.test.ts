/* The files of `raftmq init`. `test/jobs/install.test.ts` deploys them. */
import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { parse } from 'yaml';
import { execFileSync, spawn } from 'node:child_process';
import {
  filesOf,
  onCleanup,
  RAFTMQ,
  raftmq,
  raftmqInProcess,
  startCluster,
  temporaryDirectory,
} from '../../harness/index.js';

const HOSTS = ['10.0.0.1', 'mq-2.example.com', 'fd00::3'];
const WITNESS_HOST =
  'ca.crt install.sh raftmq-witness.service witness-key witness-tls.crt witness-tls.key witness.yaml';
let root: string;
const path = (name: string): string => join(root, 'prod', name);
const read = (name: string): string => readFileSync(path(name), 'utf8');
const certificate = (name: string) => new X509Certificate(read(name));
const run = (line: string) => raftmqInProcess(line.split(' '), { XDG_CONFIG_HOME: root });
const init = (line: string, name = 'prod') => run(`init ${line} --dir ${join(root, name)}`);

beforeEach(async () => {
  root = temporaryDirectory();
  expect(await init(`--hosts ${HOSTS.join()} --alt-name lb.example.com`)).toMatchObject({
    code: 0,
  });
});

test('each key is in one file, and only certificates are readable by others', () => {
  const names = readdirSync(path(''), { recursive: true, encoding: 'utf8' });
  const keys = names.filter(
    (name) => statSync(path(name)).isFile() && read(name).includes('PRIVATE KEY'),
  );
  const ofHosts = HOSTS.flatMap((host) => [`hosts/${host}/console.key`, `hosts/${host}/tls.key`]);
  expect(keys.sort()).toEqual(['ca.key', ...ofHosts].sort());
  expect(new Set(keys.map(read)).size).toBe(keys.length);
  const open = ['', ...names].filter((name) => (statSync(path(name)).mode & 0o077) !== 0);
  expect(open.filter((name) => !name.endsWith('.crt'))).toEqual([]);
});

test("a certificate names its own host, and the console's is not a node certificate", () => {
  const common = 'DNS:lb.example.com, DNS:localhost, IP Address:127.0.0.1';
  const own = ['IP Address:10.0.0.1', 'DNS:mq-2.example.com', 'IP Address:FD00:0:0:0:0:0:0:3'];
  for (const [index, host] of HOSTS.entries()) {
    const names = `${own[index]}, ${common}`;
    expect(certificate(`hosts/${host}/console.crt`).subjectAltName).toBe(names);
    expect(certificate(`hosts/${host}/tls.crt`).subjectAltName).toBe(
      `${names}, DNS:node.raftmq.internal`,
    );
  }
});

test.each(['broker', 'namesrv'])('the %s accepts its configuration', async (program) => {
  const file = path(`hosts/fd00::3/${program}.yaml`);
  const { stdout } = await raftmq([program, '--config', file, '--print-config']);
  expect(JSON.parse(stdout)).toMatchObject({ tlsMode: 'enforcing', host: '::' });
});

test('the settings for Java and Spring name every NameServer', () => {
  const namesrv = '10.0.0.1:9876;mq-2.example.com:9876;[fd00::3]:9876';
  expect(read('clients/java.options')).toContain(`\n-Drocketmq.namesrv.addr=${namesrv}\n`);
  expect(read('clients/application.properties')).toContain(`\nrocketmq.name-server=${namesrv}\n`);
});

test('a refused command changes nothing', async () => {
  const before = filesOf(root);
  for (const [line, directory, error] of [
    ['--hosts a', 'elsewhere/prod', 'the context prod exists'],
    ['--hosts a', 'prod', `${path('')} exists`],
    ['--hosts a', 'prod/hosts', 'hosts exists'],
    ['--hosts a,b', 'new', 'needs 1, 3 or 5'],
    ['--hosts a,b --witness B', 'new', 'runs a replica of broker-a'],
    ['--hosts a,b,c --witness d', 'new', 'exactly 2 replicas'],
    ['--hosts a,b --witness c,d', 'new', 'give one'],
    ['--hosts a,b --witness localhost', 'new', 'cannot reach localhost'],
    ['add --witness d --broker-group broker-a', 'prod', 'would have 3'],
    ['--hosts a,b,A', 'new', 'the host a twice'],
    ['--hosts a,b,localhost', 'new', 'cannot reach localhost'],
    ['--hosts a --image i', 'new', 'add --compose'],
    ...['a:8081', '../a', '10.0.0.256', '0.0.0.0', 'node.raftmq.internal'].map((host) => [
      `--hosts ${host}`,
      'new',
      `has "${host}"`,
    ]),
    ['add --hosts 10.0.0.1 --broker-group broker-a', 'prod', 'twice'],
    ['renew', 'new', 'cannot read cluster.json'],
  ])
    expect(await init(line!, directory)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(error!),
    });
  expect(filesOf(root)).toEqual(before);
});

test('--compose replaces the units, and a second cluster does not become current', async () => {
  const { stdout } = await init('--hosts a --compose --image mq:1', 'second');
  expect(stdout).toContain('The current context is prod');
  expect(readdirSync(path('../second/hosts/a')).join()).not.toContain('.service');
  const service = { image: 'mq:1' };
  expect(parse(read('../second/hosts/a/compose.yaml')).services).toMatchObject({
    broker: service,
    namesrv: service,
    console: service,
  });
});

test('an added host joins with an unused node ID, or forms a new broker group', async () => {
  rmSync(path('hosts/fd00::3'), { recursive: true });
  await init('add --hosts d --broker-group broker-a');
  await init('add --hosts e --broker-group broker-b');
  expect(parse(read('hosts/d/broker.yaml'))).toMatchObject({ nodeId: 3, join: true });
  expect(parse(read('hosts/e/broker.yaml'))).toMatchObject({
    nodeId: 0,
    peers: ['0@e:10912@e:8081'],
  });
  expect(read('hosts/e/cluster-secret')).toBe(read('cluster-secret'));
});

test('two broker groups on four hosts each have their witness on a host of the other', async () => {
  const file = (name: string): string => `../four/hosts/${name}`;
  await init('--hosts a,b --witness c --cluster mq', 'four');
  expect(
    readdirSync(path(file('c')))
      .sort()
      .join(' '),
  ).toBe(WITNESS_HOST);
  expect(certificate(file('c/witness-tls.crt')).subjectAltName).toBe(
    'DNS:c, DNS:broker-a.witness.raftmq.internal',
  );
  const kept = ['a/tls.key', 'a/broker.yaml', 'c/witness-tls.key', 'c/witness.yaml'].map(file);
  const before = kept.map(read);
  const add = 'add --hosts c,d --broker-group broker-b --floating-address 10.0.0.9/24 --witness';
  expect((await init(`${add} a`, 'four')).stdout).toMatch(/\.tgz c d a\n.*cluster join broker-b/);
  expect(kept.map(read)).toEqual(before);
  expect(read(file('c/cluster-secret'))).toBe(read('../four/cluster-secret'));
  expect(read(file('a/witness-key'))).toMatch(/^witness:mq:broker-b:2:\w{64}\n$/);
  expect(read(file('c/admin-password'))).toBe(read('../four/admin-password'));
  expect(certificate(file('c/tls.crt')).checkIP('10.0.0.9')).toBe('10.0.0.9');
  const settingsOf = async (program: string, host: string): Promise<unknown> => {
    const config = path(file(`${host}/${program}.yaml`));
    return JSON.parse((await raftmq([program, '--config', config, '--print-config'])).stdout);
  };
  const common = { cluster: 'mq', brokerGroup: 'broker-b', tlsMode: 'enforcing' };
  expect(await settingsOf('witness', 'a')).toMatchObject({
    ...common,
    nodeId: 2,
    raftPort: 10_922,
  });
  expect(await settingsOf('broker', 'c')).toMatchObject({
    ...common,
    peers: ['0@c:10912@c:8081', '1@d:10912@d:8081', '2@a:10922@witness'],
    namesrvAddr: ['a:9876', 'b:9876'],
  });
  for (const [line, error] of [
    ['--hosts e --broker-group broker-a', 'has a witness on c'],
    ['--hosts e,f --broker-group broker-c --witness a', 'runs the witness of broker-b'],
  ])
    expect((await init(`add ${line}`, 'four')).stderr).toContain(error);
});

test('a witness gets a renewed certificate, and the next one an unused node ID', async () => {
  await init('--hosts a,b --witness c', 'two');
  const { serialNumber } = certificate('../two/hosts/c/witness-tls.crt');
  await init('renew', 'two');
  expect(certificate('../two/hosts/c/witness-tls.crt').serialNumber).not.toBe(serialNumber);
  rmSync(path('../two/hosts/c'), { recursive: true });
  const add = 'add --broker-group broker-a --witness';
  expect((await init(`${add} c`, 'two')).stderr).toContain('was removed from broker-a');
  expect((await init(`${add} d`, 'two')).stdout).toContain('raft add broker-a 3@d:10922@witness');
});

test('a witness of an earlier version keeps the cluster secret until --witness-keys', async () => {
  await init('--hosts a,b --witness c', 'two');
  const file = (name: string): string => `../two/hosts/c/${name}`;
  const names = (): string =>
    readdirSync(path(file('')))
      .sort()
      .join(' ');
  const settings = read(file('witness.yaml'));
  const key = read(file('witness-key'));
  for (const name of ['witness-key', 'witness-tls.crt', 'witness-tls.key'])
    rmSync(path(file(name)));
  for (const name of ['cluster-secret', 'tls.crt', 'tls.key'])
    writeFileSync(path(file(name)), read(`../two/hosts/a/${name}`));
  const earlier = settings
    .replace(/witnessKeyFile.*/, 'clusterSecretFile: /etc/raftmq/cluster-secret')
    .replaceAll('witness-tls', 'tls');
  writeFileSync(path(file('witness.yaml')), `${earlier}logLevel: warn\n`);
  const before = names();
  await init('renew', 'two');
  expect(names()).toBe(before);
  expect(certificate(file('tls.crt')).checkHost('c')).toBe('c');

  await init('renew --witness-keys', 'two');
  expect(names()).toBe(WITNESS_HOST);
  expect(parse(read(file('witness.yaml')))).toEqual({ ...parse(settings), logLevel: 'warn' });
  expect(read(file('witness-key'))).toBe(key);

  const tlsKey = read(file('witness-tls.key'));
  writeFileSync(path('../two/cluster-secret'), `${read('../two/cluster-secret')}${'n'.repeat(32)}`);
  await init('renew --witness-keys', 'two');
  expect(read(file('witness-key'))).toMatch(new RegExp(`^${key}witness:\\S+\n$`));
  expect(read(file('witness-tls.key'))).toBe(tlsKey);
});

test.each(['rsa:2048', 'ec -pkeyopt ec_paramgen_curve:P-384'])(
  '"init witness" signs with a CA from openssl, and writes none of its secrets: %s',
  async (kind) => {
    const request = `req -x509 -newkey ${kind} -nodes -subj /O=Example/CN=CA -keyout ca.key -out ca.crt`;
    execFileSync('openssl', request.split(' '), { cwd: root, stdio: 'ignore' });
    const both = join(root, 'ca.pem');
    writeFileSync(both, read('../ca.crt') + read('../ca.key'));
    const line = `init witness --broker-group g --cluster-secret-file ${path('cluster-secret')} --ca-cert ${both} --out ${root}/out`;
    expect((await run(line)).stderr).toContain('--ca-key');
    expect((await run(`${line} --ca-key ${both}`)).stdout).toContain('raftmq witness --cluster');
    expect(readdirSync(`${root}/out`).sort().join(' ')).toBe(
      'ca.crt witness-key witness-tls.crt witness-tls.key',
    );
    expect(read('../out/ca.crt')).toBe(read('../ca.crt'));
    execFileSync('openssl', ['verify', '-CAfile', 'ca.crt', 'out/witness-tls.crt'], { cwd: root });
    const key = read('../out/witness-tls.key');
    await run(`${line} --ca-key ${both}`);
    expect(read('../out/witness-tls.key')).toBe(key);
  },
);

test("renewal replaces only the hosts' certificates, which never outlive the CA", async () => {
  rmSync(path('hosts/fd00::3'), { recursive: true });
  const before = filesOf(root);
  await init('renew --days 3650');
  expect(filesOf(root).filter((file) => !before.includes(file))).toEqual(
    Array(4).fill(expect.stringMatching(/(tls|console)\.crt /)),
  );
  expect(certificate('hosts/10.0.0.1/tls.crt').validTo).toBe(certificate('ca.crt').validTo);
});

test('doctor and the console report a TLS failure once, with its remedy', async () => {
  const nameserver = {
    tlsMode: 'enforcing',
    tlsCertFile: path('hosts/10.0.0.1/tls.crt'),
    tlsKeyFile: path('hosts/10.0.0.1/tls.key'),
    tlsClusterCaFile: path('ca.crt'),
    tlsClusterNames: 'node.raftmq.internal',
  };
  const { grpc } = (await startCluster({ groups: 0, nameserver })).nameserver;
  const namesrv = `--namesrv=${grpc};${grpc.replace(/.*:/, 'localhost:')}`;
  for (const [flags, error] of [
    ['', /this port requires TLS/g],
    [' --tls', /the certificate of the CA/g],
    [` --tls-ca ${path('ca.crt')} --tls-server-name other`, /does not match/g],
  ] as const) {
    const { stdout } = await run(`doctor ${namesrv}${flags}`);
    expect(stdout).toContain(`To do: a server is running at ${grpc}`);
    expect(stdout.match(error)).toHaveLength(1);
  }
  const child = spawn(process.execPath, [RAFTMQ, 'console', '--port=0', namesrv]);
  onCleanup(() => child.kill('SIGKILL'));
  let log = '';
  child.stderr.on('data', (chunk) => (log += String(chunk)));
  await waitFor(() => /cannot reach the cluster.*--tls-ca/.test(log));
});
