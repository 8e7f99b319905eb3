/* A plaintext cluster under load becomes one that enforces mutual TLS, as in docs/operate/tls.md. */
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, test, beforeAll } from '@jest/globals';
import { ClusterSecret } from '@raftmq/auth';
import { waitFor, TestCa } from '@raftmq/base/testing';
import { AdminClient, Producer } from '@raftmq/client';
import { RpcChannel, type ClientTls } from '@raftmq/rpc';
import {
  raftmqInProcess,
  startCluster,
  temporaryDirectory,
  type Cluster,
} from '../../harness/index.js';

const TOPIC = 'recorded-topic';
const BODY = 'a body that must not be readable';
const PASSWORD = 'a-dummy-password';
let cluster: Cluster;
const ca = new TestCa(temporaryDirectory());
const node = ca.nodeSettings();
const app = ca.issue('app');
const tls = { rootCertificatesFile: ca.file, ...app };
const TLS_FLAGS = [
  '--tls-ca',
  ca.file,
  '--tls-cert',
  app.certificateFile,
  '--tls-key',
  app.keyFile,
];
const ENFORCING = {
  ...node,
  tlsMode: 'enforcing',
  tlsClientAuth: 'required',
  tlsClientCaFile: ca.file,
};
const acknowledged = new Set<string>();
beforeAll(async () => {
  const settings = { tlsMode: 'disabled' };
  cluster = await startCluster({
    replicas: 3,
    clusterSecret: true,
    recordTraffic: true,
    nameserver: settings,
    settings,
  });
  for (const one of cluster.nodes) one.settings = { ...one.settings, tlsMode: undefined };
  await cluster.createTopic(TOPIC, 'NORMAL', 4);
  // The first test waits until no plaintext connection is left.
  for (const admin of [cluster.admin, cluster.adminAt(cluster.nameserver)]) admin.close();
});

/** Sends without pause while `work` runs, and fails if any send fails. */
async function underLoad(
  clientTls: ClientTls | null,
  work: (progress: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const producer = new Producer({
    endpoints: cluster.endpoints,
    tls: clientTls,
    requestTimeoutMs: 30_000,
  });
  const failures: unknown[] = [];
  let isDone = false;
  await producer.start();
  const loops = [0, 1, 2].map(async () => {
    while (!isDone && failures.length === 0)
      await producer.send({ topic: TOPIC, body: BODY }).then(
        ({ messageId }) => acknowledged.add(messageId),
        (error: unknown) => failures.push(error),
      );
  });
  try {
    await work(() => {
      const wanted = acknowledged.size + 20;
      return waitFor(() => acknowledged.size >= wanted || failures.length > 0, 'more sends');
    });
  } finally {
    isDone = true;
    await Promise.all(loops);
    await producer.close();
  }
  expect(failures).toEqual([]);
}

async function createUser(name: string, clientTls: ClientTls | null): Promise<void> {
  const admin = new AdminClient({ namesrv: cluster.nameserver.grpc, tls: clientTls });
  await admin.access.createUser({ name, password: PASSWORD }).finally(() => admin.close());
}

async function roll(
  flags: Record<string, string>,
  progress: () => Promise<unknown>,
): Promise<void> {
  await cluster.nameserver.restart(flags);
  for (const broker of cluster.brokers()) {
    await broker.restart(flags);
    await progress();
  }
}

test('rolling restarts reach enforcing mutual TLS without a failed send', async () => {
  await underLoad(null, async (progress) => {
    await roll(node, progress);
    await createUser('alice', null);
    // The recording shows what is readable in plaintext.
    expect(cluster.traffic.take()).toEqual({
      broker: expect.stringContaining(PASSWORD),
      raft: expect.stringContaining(BODY),
      namesrv: expect.stringContaining(TOPIC),
    });
    await roll({ ...node, tlsOutgoing: 'true' }, progress);
  });
  await underLoad(tls, async (progress) => {
    const open = (): Promise<number> =>
      cluster.metricSum(/^raftmq_tls_plaintext_connections.*"(client|raft)"/, cluster.nodes);
    await waitFor(async () => (await open()) === 0, 'no plaintext connection is left');
    cluster.traffic.take();
    await roll(ENFORCING, progress);
  });
});

test('every message is delivered, and no link shows a password, a body or a topic', async () => {
  await createUser('bob', tls);
  const consumer = await cluster.simpleConsumer({
    tls,
    group: 'readers',
    subscriptions: { [TOPIC]: '*' },
  });
  await waitFor(async () => {
    for (const { messageId } of await consumer.receive(1024, 600_000))
      acknowledged.delete(messageId);
    return acknowledged.size === 0;
  }, 'all acknowledged messages').finally(() => consumer.close());
  for (const [link, bytes] of Object.entries(cluster.traffic.take())) {
    const readable = [PASSWORD, BODY, TOPIC].filter((secret) => bytes.includes(secret));
    expect({ link, readable, isUsed: bytes.length > 1000 }).toEqual({
      link,
      readable: [],
      isUsed: true,
    });
  }
});

test('a client certificate does not make a broker, even with the cluster secret', async () => {
  const sign = new ClusterSecret(cluster.secretFile).signCall;
  const call = (client: ClientTls): Promise<string> => {
    const channel = new RpcChannel({ address: cluster.node().grpc, tls: client, sign });
    return channel
      .service('raftmq.peer.v1.Peer')
      .unary('GetFeatures', {}, { deadlineMs: null })
      .then(() => 'served', String)
      .finally(() => channel.close());
  };
  expect(await call({ ...tls, certificateFile: node.tlsCertFile, keyFile: node.tlsKeyFile })).toBe(
    'served',
  );
  expect(await call(tls)).toMatch('needs a node certificate');
});

function https(port: number, path: string, withCertificate: boolean): Promise<string> {
  const identity = { cert: readFileSync(app.certificateFile), key: readFileSync(app.keyFile) };
  const options = {
    ca: readFileSync(ca.file),
    agent: false,
    ...(withCertificate ? identity : {}),
  };
  return new Promise((resolve, reject) => {
    get(`https://127.0.0.1:${port}${path}`, options, (response) => resolve(text(response))).on(
      'error',
      reject,
    );
  });
}

test.each(['broker', 'NameServer'])(
  'the metrics of a %s need TLS, but its health checks do not',
  async (kind) => {
    const port = (kind === 'broker' ? cluster.node() : cluster.nameserver).ports.metrics;
    const plain = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${port}${path}`);
    expect([(await plain('/livez')).status, (await plain('/readyz')).status]).toEqual([200, 200]);
    const refusal = await plain('/metrics');
    expect([refusal.status, await refusal.text()]).toEqual([
      403,
      expect.stringContaining('requires TLS'),
    ]);
    expect(await https(port, '/livez', false)).toBe('{"live":true}');
    expect(await https(port, '/metrics', false)).toMatch('requires a client certificate');
    const metrics = await https(port, '/metrics', true);
    expect(metrics).toMatch(
      /^raftmq_tls_connections_refused_total\{port="metrics",reason="plaintext".* 1$/m,
    );
    expect(metrics).toMatch(/^raftmq_tls_certificate_expiry_seconds.* \d{10}$/m);
  },
);

test('the commands work with TLS, and say what is missing without it', async () => {
  const list = (...flags: string[]) =>
    raftmqInProcess(['topic', 'list', '--namesrv', cluster.nameserver.grpc, ...flags]);
  const endpoints = ['--endpoints', cluster.node().grpc];
  expect(await list(...TLS_FLAGS)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(TOPIC),
  });
  expect((await list()).stderr).toMatch('this port requires TLS');
  expect((await list(...endpoints, '--tls')).stderr).toMatch('--tls-ca');
  expect((await list(...endpoints, '--insecure')).stderr).toMatch('--tls-cert and --tls-key');
  const variables = {
    RAFTMQ_TLS_CA: ca.file,
    RAFTMQ_TLS_CERT: app.certificateFile,
    RAFTMQ_TLS_KEY: app.keyFile,
  };
  const backup = await raftmqInProcess(
    ['backup', ...endpoints, '--to', join(cluster.directory, 'backup')],
    variables,
  );
  expect(backup).toMatchObject({ code: 0 });
});

test.each([
  ['plaintext', { ...node }],
  [
    'not_a_node',
    {
      tlsOutgoing: 'true',
      tlsClusterCaFile: ca.file,
      tlsClusterNames: 'localhost',
      tlsCertFile: app.certificateFile,
      tlsKeyFile: app.keyFile,
    },
  ],
])('the Raft port refuses a replica that has the cluster secret: %s', async (reason, flags) => {
  await cluster.node(2).stop();
  await cluster.node(2).start(flags);
  // Only a replica that was not admitted connects again and again.
  const refusal = new RegExp(`port="raft",reason="${reason}".* ([3-9]|\\d\\d+)$`, 'm');
  await waitFor(
    async () => refusal.test(await https(cluster.node().ports.metrics, '/metrics', true)),
    'the refusal',
  );
});
