/*
 * An operator follows the remedy of a finding that reports an outage. The tests of other features
 * follow the remaining ones: search for `followAdvice`.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { describe, expect, test } from '@jest/globals';
import { parseHostPort, systemClock } from '@raftmq/base';
import { TestCa } from '@raftmq/base/testing';
import { requestCode } from '@raftmq/protocol';
import { encodeFrame } from '@raftmq/rpc';
import { AdjustableClock } from '../../harness/clocks.js';
import {
  CLUSTER_SECRET,
  createCluster,
  credentialsOf,
  delaySyncs,
  followAdvice,
  onCleanup,
  SLOW_DISK_VARIABLES,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterOptions,
} from '../../harness/index.js';
import { sendFields } from '../../harness/remoting-client.js';

const TOPIC = 'orders';
const MIB = 1024 ** 2;

/** Sends one message with a new producer, which has no route or backoff from earlier attempts. */
async function sendTo(cluster: Cluster, options: Parameters<Cluster['producer']>[0] = {}) {
  const producer = await cluster.producer({ attemptsMax: 1, ...options });
  await producer.send({ topic: TOPIC, body: 'paid' }).finally(() => producer.close());
}

async function started(options: ClusterOptions = {}) {
  const cluster = await startCluster(options);
  await cluster.createTopic(TOPIC);
  return { cluster, request: () => sendTo(cluster) };
}

test('a cluster that does not run is started', async () => {
  const { cluster, request } = await started();
  await cluster.node().stop();
  await followAdvice(cluster, 'unreachable', {
    says: 'start the cluster',
    action: () => cluster.start(),
    request,
  });
});

test('a broker group that is permanently lost is forgotten', async () => {
  const { cluster, request } = await started({ groups: 2 });
  await cluster.node(0, 'broker-b').stop();
  await followAdvice(cluster, 'group-down', {
    says: 'run "raftmq cluster forget broker-b"',
    request,
  });
});

test('a new broker group starts alone when the others are permanently lost', async () => {
  const { cluster } = await started({ nameserver: true });
  await cluster.node().stop();
  const [added] = await cluster.createGroup('broker-b');
  await added!.start();
  const at = ['--endpoints', added!.grpc];
  await cluster.eventually('doctor names the remedy', async () =>
    /\[joining\].*start it with --join-alone true/.test(
      await cluster.transcript(['doctor', ...at]),
    ),
  );
  await added!.restart({ joinAlone: true });
  await cluster.run('topic', 'create', TOPIC, ...at);
  await sendTo(cluster, { endpoints: added!.grpc });
});

test('a drain that has left a topic without a writable queue is ended', async () => {
  const { cluster, request } = await started({ nameserver: true });
  await cluster.run('cluster', 'drain', 'broker-a', '--yes');
  await expect(request()).rejects.toThrow();
  await followAdvice(cluster, 'drained-unwritable', {
    says: 'run "raftmq cluster resume broker-a"',
    request,
  });
});

describe('a pair', () => {
  test('continues when its slave starts, or with an asynchronous master', async () => {
    const { cluster, request } = await started({ pair: 'SYNC_MASTER' });
    const slave = cluster.node(1);
    await slave.stop();
    await expect(request()).rejects.toThrow();
    await followAdvice(cluster, 'slave-missing', {
      says: 'start its slave',
      action: () => slave.start(),
      request,
    });
    await slave.stop();
    await followAdvice(cluster, 'slave-missing', {
      says: 'restart this broker with brokerRole ASYNC_MASTER',
      action: () => cluster.node(0).restart({ brokerRole: 'ASYNC_MASTER' }),
      request,
    });
  });

  test('continues when its master starts, or after a promotion', async () => {
    const { cluster, request } = await started({ pair: 'ASYNC_MASTER' });
    const master = cluster.node(0);
    await master.stop();
    await followAdvice(cluster, 'master-down', {
      says: 'start the master',
      action: () => master.start(),
      request,
    });
    await cluster.converged();
    await master.stop();
    await followAdvice(cluster, 'master-down', {
      says: 'run "raftmq raft promote broker-a"',
      request,
    });
  });
});

test('two replicas with a witness continue with both, or accept one copy', async () => {
  const { cluster, request } = await started({ witness: true, settings: { minInSyncReplicas: 2 } });
  await cluster.eventually('the witness is active', async () => {
    return (await cluster.raftStatus()).witness?.state === 'active';
  });
  const follower = await cluster.follower();
  await follower.stop();
  await followAdvice(cluster, 'too-few-in-sync', {
    says: `start replica ${follower.id}`,
    action: () => follower.start(),
    request,
  });
  await follower.stop();
  await followAdvice(cluster, 'too-few-in-sync', {
    says: 'run "raftmq config set minInSyncReplicas 1"',
    request,
  });
});

test('passwords that a new cluster secret cannot decrypt work again with the previous one', async () => {
  const { cluster } = await started({ secure: true, users: [{ name: 'app', type: 'Super' }] });
  const request = () => sendTo(cluster, { credentials: credentialsOf('app') });
  writeFileSync(cluster.secretFile, 'another-dummy-secret-0123456789abcdef\n');
  await cluster.node().restart({ resetAdmin: true });
  await expect(request()).rejects.toThrow();
  await followAdvice(cluster, 'passwords-unreadable', {
    says: 'add the previous cluster secret as the second line of clusterSecretFile and restart the brokers',
    action: () => {
      appendFileSync(cluster.secretFile, CLUSTER_SECRET);
      return cluster.node().restart();
    },
    request,
  });
});

describe('expired certificates are replaced without a restart', () => {
  /** The interval at which a broker reads its TLS files. */
  const RELOAD_MS = 10_000;

  async function startedWith(ca: TestCa, days: number) {
    const clock = new AdjustableClock();
    const settings = ca.nodeSettings('node', { days });
    // In the default mode, clients without TLS can connect too.
    const { cluster } = await started({ settings, inject: { clock } });
    const request = () => sendTo(cluster, { tls: { rootCertificatesFile: ca.file } });
    await expect(request()).rejects.toThrow('expired');
    return { cluster, request, reload: () => clock.turnForward(RELOAD_MS) };
  }

  test('that of a broker', async () => {
    const ca = new TestCa(temporaryDirectory());
    const { cluster, request, reload } = await startedWith(ca, -1);
    await followAdvice(cluster, 'certificate', {
      says: 'write a new one into tlsCertFile and tlsKeyFile',
      action: () => (ca.nodeSettings('node'), reload()),
      request,
    });
  });

  test('that of a CA', async () => {
    const directory = temporaryDirectory();
    const expired = new TestCa(directory, { days: -1 });
    const { cluster, request, reload } = await startedWith(expired, 365);
    await followAdvice(cluster, 'certificate-authority', {
      says: 'add a new CA to tlsClusterCaFile, tlsClientCaFile and all clients, then reissue the certificates',
      action: () => {
        const renewed = new TestCa(directory, { name: 'renewed' });
        appendFileSync(expired.file, readFileSync(renewed.file));
        renewed.nodeSettings('node');
        reload();
      },
      request,
    });
  });
});

test('a single broker continues when its disk responds again', async () => {
  const { cluster, request } = await started({ processes: true, variables: SLOW_DISK_VARIABLES });
  delaySyncs(cluster.brokers(), Infinity);
  await expect(sendTo(cluster, { requestTimeoutMs: 1_000 })).rejects.toThrow();
  await followAdvice(cluster, 'disk-hanging', {
    says: 'check the volume',
    action: () => delaySyncs(cluster.brokers(), 0),
    request,
  });
});

test('a broker that is short of memory gets more', async () => {
  const cluster = await createCluster();
  await (await cluster.node().start({ memoryLimitBytes: '512MiB' })).ready();
  await cluster.createTopic(TOPIC);
  // The broker runs in this process, so this counts as its memory.
  const ballast = Buffer.alloc(512 * MIB, 1);
  onCleanup(() => ballast.length);
  const request = () => sendTo(cluster);
  await cluster.eventually('a send is refused', () =>
    request().then(
      () => false,
      (error: unknown) => String(error).includes('memory'),
    ),
  );
  await followAdvice(cluster, 'memory', {
    says: 'give it more memory',
    action: () => cluster.node().restart({ memoryLimitBytes: '16GiB' }),
    request,
  });
});

test('an overload ends when the producers send less', async () => {
  // A slow CPU: each reading of the clock takes time.
  const cpu = { costMs: 0, spentMs: 0 };
  const monotonicMs = () => systemClock.monotonicMs() + (cpu.spentMs += cpu.costMs);
  const { cluster, request } = await started({
    inject: { clock: { ...systemClock, monotonicMs } },
  });
  const fields = Object.fromEntries(
    Object.entries(sendFields(TOPIC)).map(([name, value]) => [name, String(value)]),
  );
  const send = { code: requestCode.SEND_MESSAGE_V2, fields, body: Buffer.alloc(2_048) };
  const frame = encodeFrame(send, { opaque: 1, flag: 0, compact: false });
  const burst = Buffer.concat(Array.from({ length: 64 }, () => frame));
  const { host, port } = parseHostPort(cluster.node().grpc);
  const sockets = Array.from({ length: 32 }, () => connect(port, host).resume());
  const stopProducers = onCleanup(() => sockets.forEach((socket) => socket.destroy()));
  cpu.costMs = 0.5;
  await cluster.eventually('sends are refused', async () => {
    for (const socket of sockets) if (socket.writableLength === 0) socket.write(burst);
    return (await cluster.node().metric('raftmq_overload_refused_total')) > 0;
  });
  cpu.costMs = 0;
  await followAdvice(cluster, 'overload', {
    says: 'reduce the send rate',
    action: stopProducers,
    // The finding stays for a minute after the last refusal.
    request: () => request().then(() => (cpu.spentMs += 30_000)),
  });
});
