import { MqError } from '@raftmq/base';
import { type NodeInfo } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, route } from '../route.js';

const brokerGroup = Type.String({ description: 'The name of a broker group.' });

/** What a leadership transfer would do. */
interface TransferPreview {
  /** The current leader. */
  readonly from: NodeInfo;
  /** The replicas that could become the leader. */
  readonly candidates: readonly NodeInfo[];
}

export const clusterRoutes = area('Cluster', {
  'GET /cluster': route({
    summary: 'Show the health of the cluster, every replica, and the past elections.',
    description: 'A replica or a broker group that is down does not fail the request.',
    cacheMs: 1_000,
    handle: ({ admin }) => admin.cluster.diagnose(),
  }),
  'GET /cluster/stats': route({
    summary: 'Show rates, lag and dead letters, in total and for each broker group.',
    cacheMs: 1_000,
    handle: ({ admin, lists }) => admin.cluster.stats(lists.freshness),
  }),
  'GET /cluster/elections': route({
    summary: 'List the leader elections with their cause and duration, newest first.',
    query: { brokerGroup: Type.Optional(brokerGroup) },
    cacheMs: 1_000,
    handle: async ({ admin, query }) => {
      const { leaderChanges, missing } = await admin.cluster.diagnose();
      const isWanted = (one: { brokerGroup: string }): boolean =>
        one.brokerGroup === (query.brokerGroup ?? one.brokerGroup);
      return {
        elections: leaderChanges.filter(isWanted).reverse(),
        missing: missing.filter(isWanted),
      };
    },
  }),
  'GET /cluster/migration': route({
    summary: 'Show the progress of a migration from a running Apache RocketMQ cluster.',
    cacheMs: 1_000,
    handle: ({ admin }) => admin.migration.get(),
  }),
  'GET /cluster/digests': route({
    summary: 'Show the Raft indexes and the state digest of every replica.',
    description:
      'Replicas with the same `appliedIndex` must have the same `digest`. A digest is costly to compute, so do not poll this route.',
    cacheMs: 2_000,
    handle: async ({ admin }) => ({ brokerGroups: await admin.cluster.raftStatus() }),
  }),
  'POST /cluster/broker-groups/:name/transfer-leadership': route({
    summary: 'Transfer the leadership of a broker group to another replica.',
    params: { name: brokerGroup },
    body: {
      to: Type.Optional(
        Type.Integer({
          minimum: 0,
          description: 'The node ID of the new leader. Default: the most up-to-date follower.',
        }),
      ),
    },
    example: { to: 1 },
    preview: async ({ admin, params: { name }, body: { to } }): Promise<TransferPreview> => {
      const nodes = (await admin.cluster.diagnose()).nodes.filter((n) => n.brokerGroup === name);
      if (nodes.length === 0) throw new HttpError(404, 'NOT_FOUND', `no broker group ${name}`);
      const from = nodes.find(({ role }) => role === 'leader');
      if (from === undefined) throw new MqError('HA_NOT_AVAILABLE', `${name} has no leader`);
      const candidates = nodes.filter(
        (node) => node.up && (to === undefined ? node !== from : node.nodeId === to),
      );
      if (candidates.length > 0) return { from, candidates };
      const which = to === undefined ? 'other replica' : `replica ${to}`;
      throw new MqError('PRECONDITION_FAILED', `${name} has no ${which} that is running`);
    },
    handle: ({ admin, params, body }) => admin.brokerGroups.transferLeadership(params.name, body),
  }),
});
