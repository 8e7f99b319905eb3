/* Checks deploy/compose.yaml without Docker. test/soak/compose.ts runs it. */
import { execFileSync } from 'node:child_process';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { WitnessKey } from '@raftmq/auth';
import { CLUSTER_SECRET, RAFTMQ, temporaryDirectory } from '../../harness/index.js';
import { servicesWith } from '../../soak/docker/compose-file.js';

test('ports are published on loopback, and RAFTMQ_BIND opens none that needs no password', () => {
  const published = (variables = {}): string[] =>
    Object.entries(servicesWith(variables))
      .filter(([, { ports = [] }]) => ports.some((port) => !port.startsWith('127.0.0.1:')))
      .map(([name]) => name);
  expect(published()).toEqual([]);
  const open = published({ RAFTMQ_BIND: '0.0.0.0' });
  expect(open).toEqual(expect.arrayContaining(['broker-a-0', 'broker-b-2', 'namesrv-0']));
  expect(open.filter((name) => ['prometheus', 'dashboard', 'console'].includes(name))).toEqual([]);
});

test('the console has port 8080 and no secret, and is anonymous only if the cluster is', () => {
  const services = servicesWith();
  const ports = Object.values(services).flatMap(({ ports = [] }) =>
    ports.map((one) => one.split(':')[1]),
  );
  expect(new Set(ports).size).toBe(ports.length);
  expect(services['console']).not.toHaveProperty('volumes');
  expect(services['console']).toMatchObject({
    ports: ['127.0.0.1:8080:8080'],
    environment: { RAFTMQ_CONSOLE_ALLOW_ANONYMOUS: 'false' },
  });
});

test('a broker enforces access control, and advertises its published port', () => {
  const { command, environment: env, ports } = servicesWith()['broker-b-1']!;
  const args = [RAFTMQ, ...command.split(' '), '--print-config'];
  expect(JSON.parse(execFileSync(process.execPath, args, { env, encoding: 'utf8' }))).toMatchObject(
    {
      accessControl: 'enforce',
      allowAnonymous: false,
      adminPasswordFile: '/run/raftmq/admin-password',
      advertisedHost: '127.0.0.1',
      advertisedPort: 8085,
      grpcPort: 8085,
      peers: expect.arrayContaining(['1@broker-b-1:10912@broker-b-1:8085']),
    },
  );
  expect(ports).toEqual(['127.0.0.1:8085:8085']);
});

test.each(['broker-a', 'broker-b'])('compose.witness.yaml gives %s a witness', (group) => {
  const base = servicesWith();
  const overrides = servicesWith({}, 'compose.witness.yaml');
  const [first, second, witness] = [0, 1, 2].map((id) => {
    const name = `${group}-${id}`;
    const { command, ports } = { ...base[name]!, ...overrides[name] };
    const env = { ...base[name]!.environment, ...overrides[name]!.environment };
    const args = [RAFTMQ, ...command.split(' '), '--print-config'];
    return {
      ...JSON.parse(execFileSync(process.execPath, args, { env, encoding: 'utf8' })),
      ports,
    };
  });
  const credentials = { clusterSecretFile: '', witnessKeyFile: '/run/raftmq/witness-key' };
  expect(witness).toMatchObject({ brokerGroup: group, ...credentials, ports: [] });
  // Compose replaces the volume that has the same target.
  expect(base[`${group}-2`]!.volumes).toEqual([
    `${group}-2:/var/lib/raftmq`,
    'secret:/run/raftmq:ro',
  ]);
  expect(overrides[`${group}-2`]!.volumes).toEqual([`${group}-key:/run/raftmq:ro`]);
  const { command, volumes } = overrides[`${group}-key`]!;
  expect(volumes).toEqual([`${group}-key:/var/lib/raftmq`, 'secret:/run/raftmq:ro']);
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, 'cluster-secret'), CLUSTER_SECRET);
  const args = command.replace(/\/(run|var\/lib)\/raftmq/g, cwd).split(' ');
  execFileSync(process.execPath, [RAFTMQ, ...args]);
  expect(() => WitnessKey.read(join(cwd, 'witness-key'), witness)).not.toThrow();
  const peers = [
    ...[first, second].map(
      ({ nodeId: id, grpcPort }) => `${id}@${group}-${id}:10912@${group}-${id}:${grpcPort}`,
    ),
    `${witness.nodeId}@${group}-2:${witness.raftPort}@witness`,
  ];
  expect([first.peers, second.peers]).toEqual([peers, peers]);
});

test.each([
  [{}, /^[0-9a-f]{32}\n$/],
  [{ RAFTMQ_ADMIN_PASSWORD: 'a-dummy-password' }, /^a-dummy-password\n$/],
])('the secrets are created once: %j', (variables, password) => {
  const cwd = temporaryDirectory();
  const {
    entrypoint: [program, ...args],
    environment,
  } = servicesWith(variables)['secret']!;
  const files = ['cluster-secret', 'admin-password'].map((name) => join(cwd, name));
  const run = (): string[] => {
    execFileSync(program, args, { cwd, env: { PATH: process.env['PATH'], ...environment } });
    return files.map((file) => readFileSync(file, 'utf8'));
  };
  const first = run();
  expect(first).toEqual([expect.stringMatching(/^[0-9a-f]{64}$/), expect.stringMatching(password)]);
  expect(run()).toEqual(first);
  expect(files.map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o600]);
});
