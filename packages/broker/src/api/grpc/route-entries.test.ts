import { describe, expect, it } from '@jest/globals';
import { queuePermission, type RouteQueue } from '@raftmq/protocol';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { type ReplicaAddress } from '../../messaging.js';
import {
  assignedQueues,
  atRouteAddress,
  groupBrokers,
  groupOfBrokerName,
  routeQueues,
} from './route-entries.js';

const group = (hosts: readonly string[], overrides: Partial<TopicGroup> = {}): TopicGroup => ({
  group: 'broker-a',
  leaderId: 1,
  replicas: hosts.map((host, nodeId): ReplicaAddress => ({ nodeId, host, port: 8081 + nodeId })),
  topic: { name: 't', type: 'FIFO', queues: 2, permission: 6 },
  readQueues: 2,
  ...overrides,
});
const topic = { namespace: 'ns', name: 't' };
const shown = (of: TopicGroup, form: Parameters<typeof groupBrokers>[1] = 'list') =>
  groupBrokers(of, form).map(({ name, endpoints }) => [
    name,
    endpoints.scheme,
    ...endpoints.addresses.map(({ host, port }) => `${host}:${port}`),
  ]);

describe('brokers of a group', () => {
  it('shows literal addresses as one broker, the leader first', () => {
    expect(shown(group(['10.0.0.1', '10.0.0.2', '10.0.0.3']))).toEqual([
      ['broker-a', 1, '10.0.0.2:8082', '10.0.0.1:8081', '10.0.0.3:8083'],
    ]);
    expect(shown(group(['::1', '::2']))).toEqual([['broker-a', 2, '::2:8082', '::1:8081']]);
  });

  it('writes the scheme into the first host for the Node.js SDK', () => {
    expect(shown(group(['10.0.0.1', '10.0.0.2']), 'scheme-in-host')).toEqual([
      ['broker-a', 1, 'ipv4:10.0.0.2:8082', '10.0.0.1:8081'],
    ]);
    expect(shown(group(['::1', '::2']), 'scheme-in-host')).toEqual([
      ['broker-a', 2, 'ipv6:[::2]:8082', '[::1]:8081'],
    ]);
  });

  it('separates IP addresses for a client that would verify the whole list as one name', () => {
    expect(shown(group(['10.0.0.1', '10.0.0.2']), 'separate')).toEqual([
      ['broker-a', 1, '10.0.0.2:8082'],
      ['broker-a@0', 1, '10.0.0.1:8081'],
    ]);
  });

  it('gives each replica with a host name a broker of its own', () => {
    expect(shown(group(['a.x', 'b.x', '10.0.0.3']))).toEqual([
      ['broker-a', 3, 'b.x:8082'],
      ['broker-a@0', 3, 'a.x:8081'],
      ['broker-a@2', 1, '10.0.0.3:8083'],
    ]);
  });

  it('shows replicas that advertise one address, that of a load balancer, once', () => {
    const replicas = [0, 1, 2].map((nodeId) => ({ nodeId, host: 'mq.example.org', port: 443 }));
    expect(shown(group([], { replicas }))).toEqual([['broker-a', 3, 'mq.example.org:443']]);
  });

  it('shows each group at its routeAddress, and refuses one that all groups would share', () => {
    const groups = [group(['a.x', 'b.x']), group(['10.0.0.1'], { group: 'broker-b' })];
    expect(
      atRouteAddress(groups, ['remoting://{group}.mq:1', '{group}.mq:443']).flatMap((one) =>
        shown(one),
      ),
    ).toEqual([
      ['broker-a', 3, 'broker-a.mq:443'],
      ['broker-b', 3, 'broker-b.mq:443'],
    ]);
    for (const wrong of ['mq:443', '{group}.mq'])
      expect(() => atRouteAddress(groups, [wrong])).toThrow('no address of its own');
  });

  it('keeps the order of ids while no leader was ever known', () => {
    expect(shown(group(['10.0.0.1', '10.0.0.2'], { leaderId: null }))[0]).toEqual([
      'broker-a',
      1,
      '10.0.0.1:8081',
      '10.0.0.2:8082',
    ]);
  });

  it('reads both kinds of broker names', () => {
    expect(groupOfBrokerName('broker-a')).toBe('broker-a');
    expect(groupOfBrokerName('broker-a@2')).toBe('broker-a');
  });
});

describe('routes and assignments', () => {
  it('lists queues 0 to n-1 of brokers with id 0, with the topic as spelled', () => {
    expect(routeQueues(topic, [group(['10.0.0.1'])], 'list')).toEqual(
      [0, 1].map((queueId) => ({
        topic,
        queueId,
        permission: 4,
        brokerName: 'broker-a',
        brokerId: 0,
        endpoints: { scheme: 1, addresses: [{ host: '10.0.0.1', port: 8081 }] },
        acceptMessageTypes: [2],
      })),
    );
  });

  it.each([
    [6, 4],
    [4, 2],
    [2, 3],
    [0, 1],
  ])('shows permission %d as %d', (permission, wire) => {
    const one = group(['10.0.0.1'], {
      topic: { name: 't', type: 'NORMAL', queues: 1, permission },
    });
    expect(routeQueues(topic, [one], 'list')[0]?.permission).toBe(wire);
  });

  it('shows draining queues to consumers only', () => {
    const shrunk = group(['10.0.0.1'], { readQueues: 3 });
    const permissions = (queues: readonly RouteQueue[]) => queues.map((one) => one.permission);
    const { READ, READ_WRITE } = queuePermission;
    const expected = [READ_WRITE, READ_WRITE, READ];
    expect(permissions(routeQueues(topic, [shrunk], 'list'))).toEqual(expected);
    expect(permissions(assignedQueues(topic, [shrunk], true, 'list'))).toEqual(expected);
  });

  it('assigns one entry per broker, or with an ordered group one per queue', () => {
    const ids = (ordered: boolean) =>
      assignedQueues(topic, [group(['10.0.0.1', '10.0.0.2'])], ordered, 'list').map(
        ({ queueId, acceptMessageTypes }) => [queueId, acceptMessageTypes],
      );
    expect(ids(false)).toEqual([[-1, []]]);
    expect(ids(true)).toEqual([
      [0, []],
      [1, []],
    ]);
  });

  it('assigns nothing of a group that must not be read', () => {
    const closed = group(['10.0.0.1'], {
      topic: { name: 't', type: 'NORMAL', queues: 1, permission: 2 },
    });
    expect(assignedQueues(topic, [closed], false, 'list')).toEqual([]);
  });
});
