/*
 * Every client of docs/operate/install.md connects to three replicas that enforce TLS and access
 * control, with the certificates and the client settings that `raftmq init` writes.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { APPLICATION } from '../conformance/harness/access.js';
import { goSdk } from '../conformance/harness/go.js';
import { javaSdk } from '../conformance/harness/java.js';
import { nodeSdk } from '../conformance/harness/node.js';
import { Program } from '../conformance/harness/program.js';
import { pythonSdk } from '../conformance/harness/python.js';
import { type Sdk } from '../conformance/harness/sdk.js';
import { expectLine, remotingJava, springJava } from '../conformance/remoting/java.js';
import {
  buildExample,
  checkFirstOrders,
  createTopics,
  runService,
} from '../examples/order-service.js';
import { createCluster, raftmqInProcess, type Cluster } from '../harness/index.js';
import { testWith } from '../with-tools.js';

const TIMEOUT_MS = 600_000;
const { user, password } = APPLICATION;

let root: string;
const file = (name: string): string => join(root, 'cluster', name);

beforeAll(async () => {
  root = mkdtempSync(join(tmpdir(), 'raftmq-secured-'));
  // Its certificates also name localhost and 127.0.0.1.
  const args = ['init', '--hosts', 'a,b,c', '--dir', file('')];
  expect(await raftmqInProcess(args, { XDG_CONFIG_HOME: root })).toMatchObject({ code: 0 });
});
afterAll(() => rmSync(root, { recursive: true }));

describe.each(['127.0.0.1', 'localhost'])('with %s in the routes', (host) => {
  let cluster: Cluster;
  let admin: AdminClient;
  const atHost = (addresses: string): string => addresses.replaceAll('127.0.0.1', host);
  const createTopic = (name: string) =>
    admin.topics.createOrUpdate({ name, type: 'MIXED', queues: 1, permission: 6 });
  /** The addresses in the file are those of the hosts a, b and c, and its path is relative. */
  const javaOptions = (): string[] => [
    `@${file('clients/java.options')}`,
    `-Drocketmq.namesrv.addr=${atHost(cluster.nameserver.grpc)}`,
    `-Dtls.client.trustCertPath=${file('ca.crt')}`,
  ];

  beforeAll(async () => {
    const tls = {
      tlsMode: 'enforcing',
      tlsMetricsMode: 'disabled',
      tlsCertFile: file('hosts/a/tls.crt'),
      tlsKeyFile: file('hosts/a/tls.key'),
      tlsClusterCaFile: file('ca.crt'),
      tlsClusterNames: 'node.raftmq.internal',
    };
    const settings = { ...tls, advertisedHost: host, electionTimeoutMs: '5s' };
    const options = { replicas: 3, processes: true, secure: true, nameserver: tls, settings };
    cluster = await createCluster(options);
    for (const node of cluster.brokers())
      node.settings = { ...node.settings, peers: atHost(String(node.settings['peers'])) };
    // The clients of the harness use no TLS.
    await cluster.nameserver.start();
    await Promise.all(cluster.brokers().map(async (node) => (await node.start()).ready()));
    admin = new AdminClient({
      ...cluster.clientOptions,
      tls: { rootCertificatesFile: file('ca.crt') },
      requestTimeoutMs: 30_000,
    });
    const hasUsers = async () => (await admin.access.whoAmI()).hasUsers;
    await cluster.eventually('the administrator can log in', hasUsers);
    await admin.access.createUser({ name: user, password, acl: APPLICATION.acl! });
  }, TIMEOUT_MS);
  afterAll(async () => {
    admin.close();
    await cluster.stop();
  });

  testWith('jdk', 'maven')(
    'Spring Boot sends, and each kind of listener receives',
    async () => {
      for (const topic of ['news', 'steps', 'questions', 'shelf']) await createTopic(topic);
      const settings = [
        `spring.config.location=file:${file('clients/application.properties')}`,
        `RAFTMQ_USER=${user}`,
        `RAFTMQ_PASSWORD=${password}`,
        `rocketmq.name-server=${atHost(cluster.nameserver.grpc)}`,
        'rocketmq.producer.group=shop',
        'rocketmq.producer.send-message-timeout=60000',
        'rocketmq.pull-consumer.group=shelf',
        'rocketmq.pull-consumer.topic=shelf',
      ].map((one) => `--${one}`);
      const { lines, ended } = springJava('2.3.6')('', ...javaOptions(), 'Shop', ...settings);
      await ended;
      expectLine(lines, 'DONE');
    },
    TIMEOUT_MS,
  );

  testWith('jdk', 'maven')(
    'the Spring Boot example runs with the copied files',
    async () => {
      const cwd = buildExample({ directory: 'examples/spring-boot', build: ['mvn -q package'] });
      const namesrv = atHost(cluster.nameserver.grpc);
      for (const name of ['ca.crt', 'clients/java.options', 'clients/application.properties']) {
        const text = readFileSync(file(name), 'utf8').replace('a:9876;b:9876;c:9876', namesrv);
        writeFileSync(join(cwd, basename(name)), text);
      }
      createTopics({ ...cluster.variables(), RAFTMQ_TLS_CA: file('ca.crt') });
      const command = 'java @java.options -jar target/order-service.jar';
      const variables = { RAFTMQ_USER: user, RAFTMQ_PASSWORD: password };
      await runService(command, cwd, variables, checkFirstOrders);
    },
    TIMEOUT_MS,
  );

  testWith('jdk', 'maven').each(['4.9.8', '5.5.0'] as const)(
    'the Java remoting client %s sends and receives',
    async (version) => {
      const topic = `remoting-${version[0]}`;
      await createTopic(topic);
      const args = [...javaOptions(), 'Access', topic, `right:${user}:${password}`];
      const program = remotingJava(version)('', ...args);
      const expected = ['send right ok', 'got right sent again', 'got orderly committed'];
      const isDone = (): boolean => expected.every((line) => program.lines.includes(line));
      await waitFor(isDone).catch(() => undefined);
      program.kill();
      for (const line of expected) expectLine(program.lines, line);
    },
    TIMEOUT_MS,
  );

  /** @param takesList whether the guide gives the SDK all addresses, if they are IP addresses */
  function testSdk(sdk: Sdk, takesList: boolean): void {
    testWith(...sdk.tools)(
      `${sdk.column} sends and receives`,
      async () => {
        await createTopic(sdk.id);
        const group = { name: sdk.id, fifo: false, maxAttempts: 17 };
        await admin.consumerGroups.createOrUpdate({ ...group, consumeFrom: { kind: 'first' } });
        // A follower, if there is one address: the route then leads to another one.
        const { leaderId } = (await admin.brokerGroups.list())[0]!;
        const follower = cluster.brokers().find(({ id }) => id !== leaderId)!;
        const endpoints = takesList && host !== 'localhost' ? cluster.endpoints : follower.grpc;
        // After the admin calls: a build blocks this process, so the brokers drop its connections.
        sdk.prepare();
        const { command, args, env } = sdk.program('access');
        const { ended } = new Program({
          command,
          args: [
            ...args,
            ...['--endpoints', atHost(endpoints), '--topic', sdk.id, '--group', sdk.id],
            ...(sdk === goSdk ? [] : ['--tls']),
            ...(sdk.scenarioOptions ?? []),
          ],
          env: {
            ...env,
            // The default of the Go SDK.
            'rocketmq.client.enableSsl': 'true',
            GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: file('ca.crt'),
            ACCESS_KEY: user,
            SECRET_KEY: password,
          },
          timeoutMs: 120_000,
        });
        expect(await ended).toMatchObject({ facts: { send: 'ok', receive: 'ok' }, failure: '' });
      },
      TIMEOUT_MS,
    );
  }
  testSdk(javaSdk, true);
  testSdk(goSdk, true);
  testSdk(nodeSdk, false);
  // Its `grpcio` has the gRPC core of the C++ SDK.
  testSdk(pythonSdk, false);
});
