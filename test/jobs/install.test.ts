/* Runs the commands of the guides to installation, upgrade and host replacement, as they are written, on empty hosts with systemd. */
import { execFile, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT, compiled } from '../checkout.js';
import { onCleanup, temporaryDirectory } from '../harness/index.js';
import { runTool, toolEnv } from '../tools.js';
import { testWith } from '../with-tools.js';

const GUIDE = [
  'docs/operate/install.md',
  'docs/operate/failover.md',
  'docs/operate/upgrade.md',
  'docs/operate/replace-replica.md',
]
  .map((page) => readFileSync(join(CHECKOUT, page), 'utf8'))
  .join('\n');
const HOSTS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
const FLOATING = '10.0.0.100';
const CA = 'raftmq-cluster/ca.crt';
let directory: string;

function commandsOf(heading: string): string[] {
  return /```sh\n([^]*?)\n```/.exec(GUIDE.split(`## ${heading}\n`)[1]!)![1]!.split('\n');
}

/** Runs a command on the workstation, and returns all its output. Rejects if it fails. */
function run(command: string): Promise<string> {
  const env = {
    ...process.env,
    PATH: `${directory}/bin:${toolEnv()['PATH']}`,
    XDG_CONFIG_HOME: directory,
    npm_config_prefix: directory,
    npm_config_offline: 'true',
    no_proxy: '*',
  };
  return new Promise((resolve, reject) => {
    execFile(join(directory, 'enter'), ['sh', '-c', command], { env }, (error, stdout, stderr) => {
      if (error === null) resolve(stdout + stderr);
      else reject(new Error(`${command}\n${stdout}${stderr}`));
    }).stdin!.end();
  });
}

async function follow(heading: string): Promise<string[]> {
  const outputs = [];
  for (const command of commandsOf(heading)) outputs.push(await run(command));
  return outputs;
}

async function startHosts(count = 4): Promise<void> {
  directory = temporaryDirectory();
  runTool(process.execPath, ['scripts/pack.mjs', '--as-built', '--out', directory]);
  // The hosts reach no registry, so this fills npm's cache for them.
  const file = join(directory, /raftmq-cli-\S+\.tgz/.exec(GUIDE)![0]);
  runTool('npm', [
    'install',
    '--global',
    '--prefer-offline',
    '--prefix',
    temporaryDirectory(),
    file,
  ]);
  const hosts = spawn(
    'bash',
    [join(__dirname, 'install', 'hosts.sh'), 'up', directory, `${count}`],
    {
      env: toolEnv(),
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  const exited = once(hosts, 'exit');
  onCleanup(() => {
    hosts.stdin.end();
    return exited;
  });
  expect(String(await Promise.race([once(hosts.stdout, 'data'), exited]))).toBe('ready\n');
}

async function install(): Promise<void> {
  const commands = commandsOf('Install the cluster');
  expect(commands).toHaveLength(5);
  expect(commands.join()).not.toMatch(/[;&|<>`$]/);
  const [, init, deploy, quickstart, password] = await follow('Install the cluster');
  for (const command of commands.slice(2)) expect(init).toContain(`  ${command}\n`);
  expect(deploy).toContain('all is well: 1 broker group, 3 replicas');
  expect(quickstart).toContain('received  1000 messages');
  for (const host of HOSTS) {
    const curl = `curl -fsS --cacert ${CA} -b cookies -c cookies https://${host}:8080/api/v1`;
    await expect(run(`${curl}/topics`)).rejects.toThrow('401');
    await run(`${curl}/session --json '{"user":"admin","password":"${password!.trim()}"}'`);
    await run(`${curl}/topics`);
  }
}

/** One host has the floating address, its broker knows that, and its certificate is valid there. */
async function expectOneHolder(hosts: readonly string[]): Promise<void> {
  await waitFor(
    async () => (await run('raftmq raft status')).split(`holds ${FLOATING}`).length === 2,
  );
  const addresses = await Promise.all(hosts.map((host) => run(`ssh ${host} 'ip address'`)));
  expect(addresses.filter((text) => text.includes(FLOATING))).toHaveLength(1);
  await run(`raftmq topic list --context raftmq-cluster --endpoints ${FLOATING}:8081`);
}

async function checkProtection(): Promise<void> {
  const list = 'raftmq topic list --endpoints 10.0.0.1:8081';
  await expect(run(list)).rejects.toThrow('requires TLS');
  await expect(run(`${list} --tls-ca ${CA}`)).rejects.toThrow('UNAUTHORIZED');
  const onHost = (command: string) => run(`ssh 10.0.0.1 '${command}'`);
  const hiddenFrom = (user: string) =>
    onHost(
      `runuser -u ${user} -- find /etc/raftmq/* /var/lib/raftmq -prune ! -readable -printf "%f "`,
    );
  expect(await hiddenFrom('raftmq')).toBe('console.key ');
  expect(await hiddenFrom('raftmq-console')).toBe(
    'admin-password broker.env cluster-secret tls.key raftmq ',
  );
  expect(await onHost('find /tmp -name "*.key"')).toBe('');
  expect(await onHost('systemd-analyze verify /etc/systemd/system/raftmq-*')).toBe('');
  await run('raftmq init --hosts 10.0.0.1 --dir other');
  await expect(run('sh other/deploy.sh')).rejects.toThrow('belongs to another host or cluster');
}

async function connectApplication(): Promise<void> {
  const password = /^\w{32}$/m.exec((await follow('Connect your applications')).join(''))![0];
  writeFileSync(
    join(directory, 'send.cjs'),
    `const { Producer } = require(${JSON.stringify(require.resolve('rocketmq-client-nodejs'))});
    const sessionCredentials = { accessKey: 'orders-app', accessSecret: '${password}' };
    const producer = new Producer({ endpoints: '10.0.0.1:8081', namespace: '', sslEnabled: true, sessionCredentials });
    producer.startup()
      .then(() => producer.send({ topic: 'orders', body: Buffer.from('order') }))
      .then(({ messageId }) => { console.log('sent', messageId); process.exit(); });`,
  );
  const output = await run(`HOME=$PWD GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=${CA} node send.cjs`);
  expect(output).toMatch(/sent [\dA-F]+/);
}

async function renew(): Promise<void> {
  const serial = async () =>
    new X509Certificate(await run('openssl s_client -connect 10.0.0.1:8081')).serialNumber;
  const state = () =>
    run('ssh 10.0.0.1 "systemctl show -p MainPID raftmq-broker; cat /etc/raftmq/broker.yaml"');
  await run(`ssh 10.0.0.1 'echo "# edited" >>/etc/raftmq/broker.yaml'`);
  const serialBefore = await serial();
  const stateBefore = await state();
  expect((await follow('Renew the certificates'))[1]).toContain('kept /etc/raftmq/broker.yaml');
  await waitFor(async () => (await serial()) !== serialBefore);
  expect(await state()).toBe(stateBefore);
}

async function addHost(): Promise<void> {
  const [printed] = await follow('Add a host');
  for (const command of commandsOf('Add a host').slice(1)) expect(printed).toContain(command);
  expect(JSON.parse(await run('raftmq doctor --json || test $? = 3'))).toMatchObject({
    replicas: 4,
  });
}

testWith('systemd', 'keepalived')(
  'five commands install a secured cluster, which can then be renewed and extended',
  async () => {
    await startHosts();
    await install();
    await expectOneHolder(HOSTS);
    await checkProtection();
    await connectApplication();
    await renew();
    await addHost();
    await expectOneHolder([...HOSTS, '10.0.0.4']);
  },
  900_000,
);

const ARCHIVE = 'raftmq-0.1.0-linux-x64.tar.gz';
const NEW_ARCHIVE = 'raftmq-0.2.0-linux-x64.tar.gz';
const DEPLOY = 'sh raftmq-cluster/deploy.sh';
const WELL = 'all is well: 1 broker group, 3 replicas';

async function installFromArchive(): Promise<void> {
  const built = runTool(process.execPath, ['scripts/release-archive.mjs', temporaryDirectory()]);
  cpSync(built.trim(), join(directory, ARCHIVE));
  await run(
    `mkdir new && tar -xzf ${ARCHIVE} -C new && (cd new/* && touch NEW) && tar -C new -cf - $(ls new) | gzip -1 >${NEW_ARCHIVE}`,
  );
  // This cluster gets its floating address later.
  for (const command of commandsOf('Install the cluster').slice(0, 2))
    await run(command.replace(/ --floating-address \S+/, ''));
  // The archive needs no npm.
  for (const host of [...HOSTS, '10.0.0.4'])
    await run(`ssh ${host} 'ln -sf /bin/false /usr/local/bin/npm'`);
  expect(await run(`${DEPLOY} ${ARCHIVE}`)).toContain(WELL);
  await run('raftmq topic create orders');
}

/** Starts a producer. The returned function stops it, and checks that every message is received. */
async function startLoad(): Promise<() => Promise<void>> {
  const program = [process.execPath, compiled('jobs/install/load.ts'), 'raftmq-cluster'];
  const load = spawn(join(directory, 'enter'), program, { stdio: ['pipe', 'pipe', 'inherit'] });
  onCleanup(() => void load.stdin.end());
  const lines = createInterface(load.stdout)[Symbol.asyncIterator]();
  expect((await lines.next()).value).toBe('sending');
  return async () => {
    load.stdin.end();
    const { acknowledged, missing } = JSON.parse((await lines.next()).value as string) as Record<
      string,
      number
    >;
    expect([acknowledged! > 100, missing]).toEqual([true, 0]);
  };
}

const brokerPids = (hosts: readonly string[]): Promise<string[]> =>
  Promise.all(hosts.map((host) => run(`ssh ${host} 'systemctl show -p MainPID raftmq-broker'`)));

async function replaceHost(): Promise<void> {
  const [command] = commandsOf('Replace a lost machine');
  await expect(run(command!)).rejects.toThrow('is running; nothing was changed');
  await run('raftmq raft transfer broker-a --to 2');
  await run('ip link set host3 down; kill -9 $(cat 10.0.0.3.pid)');
  // The first attempt cannot reach the new host.
  await run('mv 10.0.0.4.pid away');
  await waitFor(async () => (await run(command!).catch(String)).includes('stopped at 10.0.0.4'));
  await run('mv away 10.0.0.4.pid');
  expect(await run(command!)).toContain(WELL);
  await run(`curl -fsS --cacert ${CA} https://10.0.0.4:8080/healthz`);
  expect(
    await run('raftmq cluster list --namesrv 10.0.0.4:9876 --context raftmq-cluster'),
  ).toContain('10.0.0.4:8081');
  await expect(run(`grep -rlF 10.0.0.3 raftmq-cluster/hosts raftmq/contexts.json`)).rejects.toThrow(
    /json\n$/,
  );
  expect(await run(command!)).not.toContain('restarting');
}

async function upgrade(hosts: readonly string[]): Promise<void> {
  const before = await brokerPids(hosts);
  const [command] = commandsOf('Upgrade a cluster from `raftmq init`');
  // Interrupts the script and its remote part in the first restart of a broker.
  await run(`setsid sh -c 'echo $$ >group; exec ${command}' >log 2>&1 &
    until grep -q 'restarting the broker' log; do kill -0 $! && sleep 0.1 || exit; done; /bin/kill -9 -- -$(cat group)`);
  expect(await run(command!)).toContain(WELL);
  const after = await brokerPids(hosts);
  expect(after.filter((pid, i) => pid === before[i])).toEqual([]);
  for (const host of hosts)
    await run(`ssh ${host} 'test -e $(dirname $(realpath /usr/local/bin/raftmq))/../NEW'`);
  expect(await run(command!)).not.toContain('restarting');
}

async function changeSettings(hosts: readonly string[]): Promise<void> {
  const files = 'raftmq-cluster/hosts/*/broker.yaml';
  const before = await brokerPids(hosts);
  await run(`sed -i '$ a grpcPort: many' ${files}`);
  await expect(run(DEPLOY)).rejects.toThrow('broker.yaml is invalid; nothing was changed');
  expect(await brokerPids(hosts)).toEqual(before);
  // The NameServer has this port.
  await run(`sed -i 's/^grpcPort.*/grpcPort: 9876/' ${files}`);
  await expect(run(DEPLOY)).rejects.toThrow('stopped at 10.0.0.1, before 10.0.0.2 10.0.0.4');
  expect((await brokerPids(hosts)).slice(1)).toEqual(before.slice(1));
  await run(`sed -i 's/^grpcPort.*/retentionMs: 5d/' ${files}`);
  expect(await run(DEPLOY)).toContain(WELL);
  expect(await run('raftmq config list')).toMatch(/retentionMs +start +all +432000000/);
}

async function removeFloatingAddress(hosts: readonly string[]): Promise<void> {
  expect((await follow('Remove the address')).at(-1)).toContain(WELL);
  for (const host of hosts)
    expect(await run(`ssh ${host} 'ip address; ls /etc/raftmq /etc/systemd/system'`)).not.toMatch(
      new RegExp(`${FLOATING}|keepalived`),
    );
}

testWith('systemd', 'keepalived')(
  'under load, one command replaces a lost host, and one upgrades or reconfigures the cluster',
  async () => {
    await startHosts();
    await installFromArchive();
    const checkLoad = await startLoad();
    await follow('Add the address to an installed cluster');
    await expectOneHolder(HOSTS);
    await replaceHost();
    const hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.4'];
    await expectOneHolder(hosts);
    await upgrade(hosts);
    await expectOneHolder(hosts);
    await changeSettings(hosts);
    await removeFloatingAddress(hosts);
    await checkLoad();
    expect(await run('raftmq doctor')).toContain(WELL);
  },
  1_800_000,
);

testWith('systemd')(
  'four hosts run two broker groups with witnesses, through a lost host and a rolling restart',
  async () => {
    await startHosts(5);
    await run(commandsOf('Install the cluster')[0]!);
    const [init, add, deploy, joinCluster] = commandsOf('Use two replicas and a witness');
    await run(init!);
    expect(await run(deploy!)).toContain('1 broker group, 2 replicas');
    // Two installed hosts each get a further service.
    for (const command of [add!, deploy!, joinCluster!]) await run(command);
    await run('raftmq topic create orders');
    const checkLoad = await startLoad();
    const replace = `raftmq init replace 10.0.0.1 10.0.0.5 ${deploy!.split(' ').at(-1)}`;
    await expect(run(replace)).rejects.toThrow('is running; nothing was changed');
    await run('ip link set host1 down; kill -9 $(cat 10.0.0.1.pid)');
    const attempt = async (): Promise<string | false> => {
      const output = await run(replace).catch(String);
      return !output.includes('nothing was changed') && output;
    };
    expect(await waitFor(attempt, 'the replacement', 600_000)).toContain('has replaced 10.0.0.1');
    await run(`sed -i '$ a logLevel: warn' raftmq-cluster/hosts/*/witness.yaml`);
    const repeated = await run(replace);
    expect(repeated.match(/restarting the \w+/g)).toEqual(Array(2).fill('restarting the witness'));
    expect(repeated).toContain('all is well: 2 broker groups, 4 replicas');
    expect(await run('raftmq raft status')).toMatch(/broker-b +\d+ +3 +witness/);
    expect(await run('ssh 10.0.0.5 "systemd-analyze verify /etc/systemd/system/raftmq-*"')).toBe(
      '',
    );
    await checkLoad();
  },
  900_000,
);

testWith('systemd')(
  'a witness of an earlier version gives up the cluster secret, and follows a rotation',
  async () => {
    await startHosts(3);
    await run(commandsOf('Install the cluster')[0]!);
    const [init, , deploy] = commandsOf('Use two replicas and a witness');
    await run(init!);
    await run(`cd raftmq-cluster/hosts/10.0.0.3 && rm witness-* &&
      cp ../10.0.0.1/cluster-secret ../10.0.0.1/tls.* . &&
      sed -i 's|witnessKeyFile.*|clusterSecretFile: /etc/raftmq/cluster-secret|; s|witness-tls|tls|' witness.yaml`);
    await run(deploy!);
    const renew = async (): Promise<string[] | null> => {
      await run('raftmq init renew --witness-keys');
      const output = await run('sh raftmq-cluster/deploy.sh');
      expect(output).toContain('all is well');
      return output.match(/restarting the \w+/g);
    };
    expect(await renew()).toEqual(['restarting the witness']);
    expect((await run('ssh 10.0.0.3 "ls /etc/raftmq"')).trim().split('\n').sort()).toEqual([
      'ca.crt',
      'witness-key',
      'witness-tls.crt',
      'witness-tls.key',
      'witness.yaml',
    ]);
    expect(await renew()).toBeNull();
    await run(`echo ${'n'.repeat(32)} >>raftmq-cluster/cluster-secret`);
    expect(await renew()).toEqual(['restarting the witness']);
    expect(await run('ssh 10.0.0.3 "wc -l </etc/raftmq/witness-key"')).toBe('2\n');
  },
  900_000,
);
