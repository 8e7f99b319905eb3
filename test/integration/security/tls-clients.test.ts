/* What a cluster that enforces TLS tells its operator. */
import { expect, test } from '@jest/globals';
import { TestCa, waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { autoClose, createCluster, temporaryDirectory } from '../../harness/index.js';

test('doctor names a client that a broker or a NameServer keeps refusing', async () => {
  const ca = new TestCa(temporaryDirectory());
  const tls = { ...ca.nodeSettings(), tlsMode: 'enforcing', tlsMetricsMode: 'disabled' };
  const cluster = await createCluster({ nameserver: tls, settings: tls });
  // The clients of the harness use no TLS.
  for (const node of cluster.nodes) await (await node.start()).ready();
  const admin = autoClose(
    new AdminClient({ ...cluster.clientOptions, tls: { rootCertificatesFile: ca.file } }),
  );
  const refusals = async () => {
    const { findings } = await admin.cluster.diagnose();
    return findings.filter(({ code }) => code === 'tls-refused');
  };
  const connectWithoutTls = async (times: number): Promise<void> => {
    for (const node of cluster.nodes)
      for (let i = 0; i < times; i++)
        await expect(cluster.remoting(node).ok('GET_BROKER_CLUSTER_INFO')).rejects.toThrow('TLS');
  };

  await connectWithoutTls(4);
  expect(await refusals()).toEqual([]);
  await connectWithoutTls(1);
  // This makes the broker register now.
  await admin.topics.createOrUpdate({ name: 'news', type: 'NORMAL', queues: 1, permission: 6 });
  await waitFor(async () => (await refusals()).length === 2);
  expect(await refusals()).toMatchObject(
    ['NameServer', 'broker'].map((server) => ({
      parameters: { host: '127.0.0.1', server, reason: 'plaintext' },
      remedy: expect.stringContaining('tlsEnable'),
    })),
  );
});
