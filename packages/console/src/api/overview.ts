import { errorText, isMqError } from '@raftmq/base';
import { Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { type Subject } from '../history.js';
import { area, route } from '../route.js';
import { SAMPLE_INTERVAL_MS } from '../sampler.js';

const LAGGING_GROUPS = 8;

/** A part of the overview that could not be read. */
interface UnavailablePart {
  readonly part: 'health' | 'stats' | 'laggingGroups';
  /** `FORBIDDEN` if you lack the permission for this part. */
  readonly code: string;
  readonly message: string;
}

export const overviewRoutes = area('Overview', {
  'GET /overview': route({
    summary: 'Show health, rates, totals, and the consumer groups that need attention or lag most.',
    description: 'A part that cannot be read is null, and `unavailable` says why.',
    cacheMs: 1_000,
    handle: async ({ admin, lists, session }) => {
      const unavailable: UnavailablePart[] = [];
      const read = <T>(part: UnavailablePart['part'], result: Promise<T>): Promise<T | null> =>
        result.catch((error: unknown) => {
          if (!isMqError(error)) throw error;
          const code = error.code === 'UNAUTHORIZED' ? 'FORBIDDEN' : error.code;
          unavailable.push({ part, code, message: errorText(error) });
          return null;
        });
      // A group whose filter matches nothing has no lag, but needs attention.
      const worst = { sort: 'state', limit: LAGGING_GROUPS } as const;
      // The brokers would audit a refusal at every refresh, and report the user as a failing client.
      const { restricted } = session.describe();
      if (restricted)
        for (const part of ['health', 'stats'] as const)
          unavailable.push({ part, code: 'FORBIDDEN', message: 'you lack Get on the cluster' });
      const [health, stats, laggingGroups] = await Promise.all([
        restricted ? null : read('health', admin.cluster.diagnose()),
        restricted ? null : read('stats', admin.cluster.stats(lists.freshness)),
        read('laggingGroups', lists.groups.page(worst)),
      ]);
      return { health, stats, laggingGroups, unavailable };
    },
  }),
  'GET /history': route({
    summary: 'Show rates and lag over time: of the cluster, a topic or a consumer group.',
    description:
      'The console keeps the last 720 samples in memory, for the cluster, the 50 busiest topics, the 50 groups with the highest lag, and the last 10 others that were requested. Where it has none in the last hour, the points are those of the brokers, 30 seconds apart and without `lagMs`.',
    query: {
      topic: Type.Optional(Type.String({ minLength: 1, description: 'A topic.' })),
      group: Type.Optional(Type.String({ minLength: 1, description: 'A consumer group.' })),
    },
    cacheMs: 1_000,
    handle: async ({ history, query: { topic, group } }) => {
      if (topic !== undefined && group !== undefined)
        throw new HttpError(400, 'BAD_REQUEST', 'set "topic" or "group", not both');
      let subject: Subject = 'cluster';
      if (topic !== undefined) subject = `topic ${topic}`;
      if (group !== undefined) subject = `group ${group}`;
      return { intervalMs: SAMPLE_INTERVAL_MS, points: await history(subject) };
    },
  }),
});
