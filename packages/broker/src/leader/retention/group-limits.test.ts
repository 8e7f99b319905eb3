import { expect, test } from '@jest/globals';
import { type RetentionLimits } from '@raftmq/broker-store/schema';
import { MetadataTable, newRecord } from '../../state/tables/metadata-table.js';
import { GroupLimits } from './group-limits.js';

const OWN = { nodeId: 0, retentionMs: 5, retentionBytes: 100, diskRetention: 'all' } as const;
const HIGHER = { nodeId: 2, retentionMs: 9, retentionBytes: 0, diskRetention: 'consumed' } as const;

function setUp() {
  const world = { clusterWide: '', peers: [0, 1, 2].map((nodeId) => ({ nodeId })) };
  const metadata = new MetadataTable({ changed: () => undefined, dropped: () => undefined });
  metadata.open('a');
  const startReplica = (own: RetentionLimits & { nodeId: number }): GroupLimits =>
    new GroupLimits({
      tables: { metadata },
      live: { current: own, started: own, isClusterWide: (name) => name === world.clusterWide },
      members: world,
    });
  const leader = startReplica(OWN);
  const record = (replica: GroupLimits): unknown =>
    metadata.merge(newRecord(metadata, ...leader.recordOf(replica.unrecorded!)!), 1);
  return { world, leader, startReplica, record, values: () => Object.values(leader.current) };
}

test('a replica that is down counts until it is removed, or the cluster has one value', () => {
  const { world, startReplica, record, values } = setUp();
  record(startReplica(HIGHER));
  expect(values()).toEqual([9, 0, 'consumed']);
  world.clusterWide = 'retentionMs';
  expect(values()).toEqual([5, 0, 'consumed']);
  world.peers.pop();
  expect(values()).toEqual([5, 100, 'all']);
});

test('a replica reports its settings until they are recorded, and again when they differ', () => {
  const { startReplica, record, values } = setUp();
  expect(startReplica(HIGHER).unrecorded).toEqual(HIGHER);
  record(startReplica(HIGHER));
  expect(startReplica(HIGHER).unrecorded).toBeNull();
  record(startReplica({ ...OWN, nodeId: 2, diskRetention: 'off' }));
  expect(values()).toEqual([5, 100, 'off']);
});

test('nothing is recorded for a single broker, or for a replica that is not a member', () => {
  const { world, leader } = setUp();
  world.peers.length = 1;
  expect([leader.unrecorded, leader.recordOf(HIGHER)]).toEqual([null, null]);
});
