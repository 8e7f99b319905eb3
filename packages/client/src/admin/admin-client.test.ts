import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { type ProtoHandlers, RpcError, RpcServer } from '@raftmq/rpc';
import { AdminCalls } from './admin-calls.js';
import { AdminClient } from './admin-client.js';

/** One broker group whose replicas are `servers`; node 2 is configured and not running. */
class FakeCluster {
  readonly servers: RpcServer[] = [];
  readonly requests: { method: string; nodeId: number; request: unknown }[] = [];
  /** The result of every change. */
  result = { code: 20000, message: 'OK' };
  registered: readonly number[] = [0, 1];
  remembered: readonly string[] = ['broker-a'];
  /** Where brokers remember the replica of each to be. */
  rememberedAt = 2;
  refuses = (_method: string, _nodeId: number): boolean => false;
  brokerGroupOf = (_: number): string => 'broker-a';

  async start(): Promise<void> {
    for (const nodeId of [0, 1]) {
      const server = new RpcServer({ host: '127.0.0.1', port: 0, tls: null, logger: silentLogger });
      server.registerProto('raftmq.admin.v1.Admin', this.#admin(nodeId));
      server.registerProto('raftmq.namesrv.v1.NameServer', {
        GetCluster: { unary: () => ({ brokerGroups: [this.#group()] }) },
      });
      await server.start();
      this.servers.push(server);
    }
  }

  address(nodeId: number): string {
    return nodeId === 2 ? '127.0.0.1:1' : `127.0.0.1:${this.servers[nodeId]!.port}`;
  }

  #group(): object {
    return {
      cluster: 'c',
      brokerGroup: 'broker-a',
      term: 3,
      leaderId: 1,
      replicas: this.registered.map((nodeId) => ({
        nodeId,
        grpcAddress: this.address(nodeId),
        remotingAddress: '',
        metricsAddress: '',
      })),
    };
  }

  #admin(nodeId: number): ProtoHandlers {
    const record = (method: string, respond: () => object) => ({
      unary: (request: object) => {
        this.requests.push({ method, nodeId, request });
        if (this.refuses(method, nodeId)) throw new RpcError('UNAUTHENTICATED', 'unknown user');
        return respond();
      },
    });
    return {
      PutTopic: record('PutTopic', () => this.result),
      DeleteTopic: record('DeleteTopic', () => this.result),
      PutGroup: record('PutGroup', () => this.result),
      GetStats: record('GetStats', () => ({ result: this.result })),
      ListGroups: record('ListGroups', () => ({
        result: this.result,
        groups: [{ group: { name: 'g', fifo: true, maxAttempts: 3 } }],
      })),
      TransferLeadership: record('TransferLeadership', () => this.result),
      ListTopics: record('ListTopics', () => ({
        result: this.result,
        topics: [
          {
            topic: { name: 't', type: 'FIFO', queues: 2, permission: 6 },
            queues: [
              { queueId: 1, minOffset: 0, maxOffset: 4 },
              { queueId: 0, minOffset: 1, maxOffset: 9 },
            ],
          },
        ],
      })),
      MeasureProcess: record('MeasureProcess', () => ({
        brokerGroup: 'broker-a',
        nodeId,
        leads: nodeId === 1,
        cpuMs: 12.5,
        longestPauseMs: nodeId,
      })),
      ListBrokerGroups: record('ListBrokerGroups', () => ({
        cluster: 'c',
        brokerGroups: this.remembered.map((name) => ({
          name,
          replicas: [{ nodeId: 0, grpcAddress: this.address(this.rememberedAt) }],
        })),
      })),
      GetRaftStatus: record('GetRaftStatus', () => ({
        cluster: 'c',
        brokerGroup: this.brokerGroupOf(nodeId),
        nodeId,
        role: nodeId === 1 ? 'leader' : 'follower',
        recovery: nodeId === 1 ? 'none' : 'log-unverified',
        installedBytes: nodeId === 1 ? 0 : 5,
        missingArchiveFiles: nodeId === 1 ? 0 : 2,
        // Node 0 was cut off and still believes in an older leader.
        term: nodeId === 1 ? 3 : 2,
        leaderId: nodeId === 1 ? 1 : 0,
        lastIndex: 10,
        commitIndex: 9,
        appliedIndex: 8,
        digest: 'abc',
        voters: [0, 1, 2],
        replicas: [0, 1, 2].map((id) => ({ nodeId: id, grpcAddress: this.address(id) })),
      })),
    };
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.close(0)));
  }
}

let cluster: FakeCluster;
let admin: AdminClient;

beforeEach(async () => {
  cluster = new FakeCluster();
  await cluster.start();
  admin = new AdminClient({ namesrv: cluster.address(0) });
});

afterEach(async () => {
  admin.close();
  await cluster.stop();
});

const topic = { name: 't', type: 'NORMAL', queues: 8, permission: 6 } as const;

describe('AdminClient', () => {
  test('a polling client reuses the broker groups for summaries, unless one is down', async () => {
    const polling = new AdminClient({ namesrv: cluster.address(0), polling: true });
    const lookupsOfTwoCalls = async (client: AdminClient): Promise<number> => {
      cluster.requests.length = 0;
      await client.cluster.stats();
      await client.cluster.stats();
      return cluster.requests.filter(({ method }) => method === 'ListBrokerGroups').length;
    };
    try {
      expect([await lookupsOfTwoCalls(admin), await lookupsOfTwoCalls(polling)]).toEqual([2, 1]);
      cluster.remembered = ['broker-a', 'broker-b'];
      expect(await polling.cluster.raftStatus()).toHaveLength(2);
      expect(await lookupsOfTwoCalls(polling)).toBe(2);
    } finally {
      polling.close();
    }
  });

  test('sends a change to the leader', async () => {
    await admin.topics.create(topic);
    expect(cluster.requests).toEqual([
      expect.objectContaining({ method: 'ListBrokerGroups' }),
      {
        method: 'PutTopic',
        nodeId: 1,
        request: expect.objectContaining({ createOnly: true }),
      },
    ]);
  });

  test('an update keeps the other fields of a consumer group, which must exist', async () => {
    await admin.consumerGroups.update('g', { maxAttempts: 7 });
    expect(cluster.requests.at(-1)).toMatchObject({
      method: 'PutGroup',
      request: { group: { name: 'g', fifo: true, maxAttempts: 7 }, createOnly: false },
    });
    cluster.result = { code: 40403, message: 'no such group' };
    await expect(admin.consumerGroups.update('h', { fifo: true })).rejects.toMatchObject({
      code: 'CONSUMER_GROUP_NOT_FOUND',
    });
  });

  test('shows a broker group that is down, as brokers remember it', async () => {
    cluster.remembered = ['broker-a', 'broker-b'];
    const [here, away] = await admin.brokerGroups.list();
    expect(here).toMatchObject({ name: 'broker-a', leaderId: 1 });
    expect(away).toMatchObject({ name: 'broker-b', leaderId: -1, isDown: true });
    const [, status] = await admin.cluster.raftStatus();
    expect(status).toMatchObject({ group: 'broker-b', replicas: [{ id: 0, up: false }] });
  });

  test('a broker group that is missing from endpoints is up if a replica responds', async () => {
    cluster.remembered = ['broker-a', 'broker-b'];
    cluster.brokerGroupOf = (nodeId) => (nodeId === 0 ? 'broker-b' : 'broker-a');
    cluster.rememberedAt = 0;
    const direct = new AdminClient({ endpoints: cluster.address(1) });
    const groups = await direct.brokerGroups.list();
    expect(groups.map(({ name, isDown = false }) => [name, isDown])).toEqual([
      ['broker-a', false],
      ['broker-b', false],
    ]);
    direct.close();
  });

  test('the error for an unreachable broker group names its addresses', async () => {
    cluster.remembered = ['broker-a', 'broker-b'];
    const direct = new AdminClient({ endpoints: cluster.address(1) });
    await expect(direct.topics.list().finally(() => direct.close())).rejects.toThrow(
      `broker-b is down, or unreachable at ${cluster.address(2)}`,
    );
  });

  test("the list of broker groups fails without the cluster's metadata, unless it may be incomplete", async () => {
    cluster.refuses = (method) => method === 'ListBrokerGroups';
    await expect(admin.brokerGroups.list()).rejects.toThrow('unknown user');
    expect(await admin.brokerGroups.list({ bestEffort: true })).toHaveLength(1);
  });

  test('a change fails if a broker group refuses the client, and a report still shows that group', async () => {
    cluster.remembered = ['broker-a', 'broker-b'];
    cluster.rememberedAt = 0;
    cluster.refuses = (_, nodeId) => nodeId === 0;
    const direct = new AdminClient({ endpoints: cluster.address(1) });
    await expect(direct.topics.delete('t')).rejects.toThrow('unknown user');
    expect(await direct.brokerGroups.list({ bestEffort: true })).toHaveLength(2);
    direct.close();
  });

  test('finds its groups through brokers, too', async () => {
    const direct = new AdminClient({
      endpoints: `${cluster.address(2)};${cluster.address(0)};${cluster.address(1)}`,
    });
    const groups = await direct.brokerGroups.list();
    expect(groups).toMatchObject([{ name: 'broker-a', term: 3, leaderId: 1 }]);
    expect(groups[0]!.replicas).toHaveLength(3);
    direct.close();
  });

  test('measures the processes of all replicas that respond', async () => {
    expect(await admin.replicas.measure({ durationMs: 10 })).toEqual(
      [0, 1].map((nodeId) => ({
        brokerGroup: 'broker-a',
        nodeId,
        leads: nodeId === 1,
        cpuMs: 12.5,
        longestPauseMs: nodeId,
      })),
    );
  });

  test('waits longer for a digest, but only at replicas that respond', async () => {
    const unaryAt = jest.spyOn(AdminCalls.prototype, 'unaryAt');
    await admin.cluster.raftStatus();
    const long = unaryAt.mock.calls.filter(([, , , timeoutMs]) => timeoutMs === 60_000);
    unaryAt.mockRestore();
    expect(long.map(([at]) => at).sort()).toEqual([cluster.address(0), cluster.address(1)].sort());
  });

  test('shows the newest term, and replicas that are down', async () => {
    expect(await admin.cluster.raftStatus()).toEqual([
      {
        group: 'broker-a',
        term: 3,
        leader: 1,
        replicas: [
          expect.objectContaining({
            id: 0,
            role: 'follower',
            up: true,
            recovery: 'log-unverified',
            installedBytes: 5,
            missingArchiveFiles: 2,
          }),
          {
            id: 1,
            role: 'leader',
            up: true,
            lastIndex: 10,
            commitIndex: 9,
            appliedIndex: 8,
            digest: 'abc',
          },
          {
            id: 2,
            role: 'unknown',
            up: false,
            lastIndex: -1,
            commitIndex: -1,
            appliedIndex: -1,
            digest: '',
          },
        ],
      },
    ]);
  });

  test('goes to another replica when the leader is gone', async () => {
    await cluster.servers[1]!.close(0);
    expect(await admin.topics.list()).toMatchObject([
      { brokerGroup: 'broker-a', queues: [{ queueId: 0 }, { queueId: 1 }] },
    ]);
    expect(cluster.requests.at(-1)).toMatchObject({ method: 'ListTopics', nodeId: 0 });
  });

  test('a refusal carries the code of the server', async () => {
    cluster.result = { code: 40402, message: 'no such topic' };
    await expect(admin.topics.delete('t')).rejects.toMatchObject({
      code: 'TOPIC_NOT_FOUND',
      message: 'no such topic',
    });
    expect(await admin.topics.describe('t')).toEqual([]);
    cluster.result = { code: 42800, message: 'exists with other settings' };
    await expect(admin.topics.create(topic)).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
  });

  test('a broker group that refuses an unsupported request is not reported as unavailable', async () => {
    cluster.result = { code: 50500, message: 'not for this topic' };
    await expect(admin.topics.list()).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: 'not for this topic',
    });
  });

  test('knows the groups that may be named', async () => {
    await expect(admin.brokerGroups.transferLeadership('broker-x')).rejects.toThrow(
      'known are broker-a',
    );
    await admin.brokerGroups.transferLeadership('broker-a', { to: 0 });
    expect(cluster.requests.at(-1)).toMatchObject({
      method: 'TransferLeadership',
      request: { target: 0 },
    });
  });

  test('fails without a configured or reachable server', async () => {
    expect(() => new AdminClient({})).toThrow(expect.objectContaining({ code: 'CONFIG_INVALID' }));
    const unreachable = new AdminClient({ namesrv: '127.0.0.1:1' });
    await expect(unreachable.brokerGroups.list()).rejects.toMatchObject({
      code: 'HA_NOT_AVAILABLE',
    });
    unreachable.close();
  });
});
