/* What the files on the host of a witness are good for (ADR 0112). */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { ClusterSecret, WitnessKey } from '@raftmq/auth';
import { FORMAT_VERSION_MAX, systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { dial } from '../../../packages/raft/src/tcp/connection.js';
import {
  decodeResponse,
  encodeHello,
  helloSignedText,
  NO_CLAIM,
} from '../../../packages/raft/src/tcp/hello.js';
import {
  autoClose,
  CLUSTER_SECRET,
  createCluster,
  raftmqInProcess,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { inSync, sendThrough, TOPIC } from '../replication/witness.js';
import { PUBLIC_REQUESTS, scan } from './port-scan.js';

const WARNING = 'witness has the cluster secret';

describe('a cluster with the files of "raftmq init"', () => {
  const root = temporaryDirectory();
  const fileAt = (host: string, name: string): string => join(root, 'mq', 'hosts', host, name);
  const rootCertificatesFile = fileAt('w', 'ca.crt');
  const tlsOf = (host: string) => {
    const stem = fileAt(host, host === 'a' ? 'tls' : 'witness-tls');
    return { rootCertificatesFile, certificateFile: `${stem}.crt`, keyFile: `${stem}.key` };
  };
  const settingsOf = (host: string) => ({
    tlsMode: 'enforcing',
    tlsMetricsMode: 'permissive',
    tlsCertFile: tlsOf(host).certificateFile,
    tlsKeyFile: tlsOf(host).keyFile,
    tlsClusterCaFile: rootCertificatesFile,
    tlsClusterNames: 'node.raftmq.internal',
  });
  let cluster: Cluster;
  let admin: AdminClient;

  beforeAll(async () => {
    for (const line of [
      '--hosts a,b --witness w',
      'add --hosts c,d --broker-group broker-b --witness x',
    ])
      await raftmqInProcess(`init ${line} --dir ${root}/mq`.split(' '), { XDG_CONFIG_HOME: root });
    const settings = settingsOf('a');
    cluster = await createCluster({ witness: true, secure: true, nameserver: settings, settings });
    writeFileSync(cluster.secretFile, readFileSync(fileAt('a', 'cluster-secret')));
    const witness = cluster.witness();
    witness.settings = {
      ...witness.settings,
      ...settingsOf('w'),
      witnessKeyFile: fileAt('w', 'witness-key'),
    };
    await cluster.nameserver.start();
    await Promise.all([witness, ...cluster.brokers()].map((node) => node.start()));
    await Promise.all(cluster.nodes.map((node) => node.ready()));
    const { endpoints, credentials } = cluster;
    admin = autoClose(new AdminClient({ endpoints, credentials, tls: { rootCertificatesFile } }));
    await cluster.eventually('a topic', () =>
      admin.topics.create({ name: TOPIC, type: 'NORMAL', queues: 1, permission: 6 }),
    );
  });

  test('the witness votes, and doctor reaches it', async () => {
    const [group] = await admin.cluster.raftStatus();
    expect(group!.witness).toMatchObject({ state: 'active' });
    expect(cluster.witness().output).not.toMatch(/witness has/);
  });

  // Each credential of the witness is also tried together with the other one of a broker.
  test.each([
    ['its key and its certificate', 'w', fileAt('w', 'witness-key')],
    ['its key and a node certificate', 'a', fileAt('w', 'witness-key')],
    ['the cluster secret and its certificate', 'w', fileAt('a', 'cluster-secret')],
  ])('%s get no more than a host without credentials', async (_, host, secretFile) => {
    const { signCall } = new ClusterSecret(secretFile);
    for (const node of [...cluster.brokers(), cluster.nameserver]) {
      const { served, refusals } = await scan(node.grpc, tlsOf(host), TOPIC, signCall);
      expect(served.sort()).toEqual(PUBLIC_REQUESTS[node.kind as 'broker' | 'namesrv']);
      // No handler has found fault with a request.
      expect(
        refusals.filter((text) => !/credentials|only brokers|has no method/.test(text)),
      ).toEqual([]);
    }
    expect((await admin.topics.list()).map(({ topic }) => topic.name)).toContain(TOPIC);
  });

  test('the key and the certificate are good only for this witness', async () => {
    await cluster.witness().stop();
    const secret = new ClusterSecret(cluster.secretFile);
    const name = { cluster: 'DefaultCluster', brokerGroup: 'broker-a', nodeId: 2 };
    const own = WitnessKey.read(fileAt('w', 'witness-key'), name);
    const foreign = WitnessKey.read(fileAt('x', 'witness-key'), {
      ...name,
      brokerGroup: 'broker-b',
    });
    const refusalOf = (
      host: string,
      key: WitnessKey | ClusterSecret,
      nodeId: number,
    ): Promise<string> => {
      const versions = { min: FORMAT_VERSION_MAX, max: FORMAT_VERSION_MAX };
      const epoch = { incarnation: 'i', session: 's', admittedAt: 0, starts: 1 };
      const self = {
        cluster: name.cluster,
        group: 'broker-a',
        nodeId,
        clientAddress: '',
        versions,
        ...epoch,
      };
      const signature = key.sign(helloSignedText(self, nodeId, 0), null);
      // A replica trusts an unknown caller with a later log.
      const claim = { ...NO_CLAIM, address: 'w:1', lastTerm: 99, hasMembershipEntry: true };
      const { certificateFile, keyFile } = tlsOf(host);
      const files = { cert: readFileSync(certificateFile), key: readFileSync(keyFile) };
      const connection = dial(
        cluster.node(0).raft,
        { clock: systemClock, keepaliveMs: 10_000 },
        (target) => connect({ ...target, ...files, rejectUnauthorized: false }),
      );
      return new Promise<string>((resolve, reject) => {
        connection.listen({
          frame: (kind, control) => resolve(decodeResponse(kind, control).refused),
          closed: reject,
        });
        connection.send(
          encodeHello(self, 0, claim, { signature, witnessSignature: signature }),
          [],
        );
      }).finally(() => connection.close());
    };
    for (const nodeId of [1, 5]) {
      expect(await refusalOf('w', own, nodeId)).toContain('only brokers');
      expect(await refusalOf('w', secret, nodeId)).toContain('is not the witness');
      const issued = WitnessKey.derive(secret, { ...name, nodeId });
      expect(await refusalOf('a', issued, nodeId)).toContain('is not the witness');
    }
    expect(await refusalOf('w', foreign, 2)).toContain('only brokers');
    expect(await refusalOf('x', own, 2)).toContain('only connect to its own replicas');
    await waitFor(async () => (await refusalOf('w', own, 2)) === '', 'its own handshake passes');
  });

  test('a new key beside a certificate still gets a command with TLS options', async () => {
    const out = temporaryDirectory();
    const line = `init witness --broker-group broker-a --cluster-secret-file ${cluster.secretFile} --out ${out}`;
    expect((await raftmqInProcess(line.split(' '))).stdout).not.toContain('--tls');
    writeFileSync(join(out, 'witness-tls.crt'), readFileSync(tlsOf('w').certificateFile));
    expect((await raftmqInProcess(line.split(' '))).stdout).toContain('--tls-mode enforcing');
  });

  test('the certificate of a witness does not start a broker, or another witness', async () => {
    const broker = await cluster.createBroker(5);
    await expect(broker.start(settingsOf('w'))).rejects.toThrow('belongs to a witness');
    const witness = await cluster.witness().start(settingsOf('x'));
    expect(await witness.exited()).toBe(1);
    expect(witness.output).toContain('lacks the name broker-a.witness.raftmq.internal');
    await witness.start(settingsOf('a'));
    expect(witness.output).toContain('witness has a node certificate');
  });
});

/** Stops the leader, so that the other replica needs the vote of the witness. */
async function failOver(cluster: Cluster): Promise<void> {
  const [leader, follower] = await inSync(cluster);
  await leader.stop();
  await sendThrough(cluster, follower, ['alone']);
  await leader.start();
  await inSync(cluster);
}

/** Runs the `raftmq init witness` in a text. */
async function writeKey(cluster: Cluster, text: string): Promise<string> {
  const out = join(cluster.directory, 'witness');
  const command = /raftmq (init witness --[^"\\]+)/.exec(text)![1]!;
  const line = command.replace('FILE', cluster.secretFile).replace('DIRECTORY', out);
  expect(await raftmqInProcess(line.split(' '), {})).toMatchObject({ code: 0 });
  return join(out, 'witness-key');
}

const logs = (node: ClusterNode, text: string): Promise<unknown> =>
  waitFor(() => node.output.includes(text), `${node.name} logs "${text}"`);

test('a witness with the cluster secret votes, and its warning leads to a key', async () => {
  const cluster = await startCluster({ witness: true, clusterSecret: true, processes: true });
  const witness = cluster.witness();
  await cluster.createTopic(TOPIC);
  expect(cluster.nodes.filter(({ output }) => output.includes(WARNING))).toEqual([]);
  await witness.restart({ witnessKeyFile: undefined, clusterSecretFile: cluster.secretFile });
  for (const node of cluster.nodes) await logs(node, WARNING);
  await failOver(cluster);

  await witness.restart({ witnessKeyFile: await writeKey(cluster, witness.output) });
  await failOver(cluster);
  expect(witness.output).not.toContain(WARNING);
});

test('a witness votes in each step of a rotation, and the old key is then refused', async () => {
  const cluster = await startCluster({ witness: true, clusterSecret: true });
  const witness = cluster.witness();
  await cluster.createTopic(TOPIC);
  const next = 'dummy-next-secret-0123456789abcdef';
  const command =
    'raftmq init witness --broker-group broker-a --cluster-secret-file FILE --out DIRECTORY';
  for (const secrets of [[CLUSTER_SECRET, next], [next, CLUSTER_SECRET], [next]]) {
    writeFileSync(cluster.secretFile, secrets.join('\n'));
    await failOver(cluster);
    await failOver(cluster);
    await witness.restart({ witnessKeyFile: await writeKey(cluster, command) });
  }
  await failOver(cluster);

  await witness.stop();
  await witness.start();
  await logs(witness, 'does not match the cluster secret');
  expect((await witness.get('/readyz')).status).toBe(503);
  await witness.restart({ witnessKeyFile: await writeKey(cluster, witness.output) });
  await failOver(cluster);
});

test('a witness refuses to start with the key of another one, or with both credentials', async () => {
  const cluster = await createCluster({ groups: 0, clusterSecret: true });
  const witness = await cluster.createWitness();
  for (const [settings, error] of [
    [{ witnessKeyFile: 'absent' }, "/absent'. Correct the path or the working directory"],
    [{ nodeId: 3 }, 'is for witness:DefaultCluster:broker-a:2, not'],
    [{ witnessKeyFile: cluster.secretFile }, 'is not the key of a witness'],
    [{ clusterSecretFile: cluster.secretFile }, 'remove clusterSecretFile'],
    [{ witnessKeyFile: undefined, host: '0.0.0.0' }, 'without a key'],
  ] as const) {
    await witness.start(settings);
    expect(await witness.exited()).toBe(2);
    expect(witness.output).toContain(error);
    expect(witness.output).not.toContain(CLUSTER_SECRET);
  }
});
