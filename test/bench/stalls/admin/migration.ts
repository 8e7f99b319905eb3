/* The progress of a migration. */
import { type RowContext, type Rows } from '../row.js';
import { call, callRows, times } from './calls.js';

const TOPICS_PER_CALL = 64;

/** Joins an address at which nothing listens, and returns the largest change of topics. */
async function largestChange(context: RowContext, prefix: string): Promise<object> {
  await call(context, 'PutMigration', { cluster: { revision: 1, nameservers: ['127.0.0.1:1'] } });
  const heldGroups = times(100, (i) => `group-${i}`);
  const names = times(TOPICS_PER_CALL, (i) => `${prefix}-${i}`);
  await Promise.all(
    names.map((name) => call(context, 'PutTopic', { topic: { name, type: 'NORMAL', queues: 1 } })),
  );
  return {
    topics: names.map((name) => ({
      name,
      revision: 1,
      phase: 'switching',
      order: 'keep',
      heldGroups,
    })),
  };
}

export const MIGRATION_ROWS: Rows = callRows(
  { cluster: { replicas: 1 } },
  {
    PutMigration: largestChange,
    GetMigration: async (context, name) => {
      for (let i = 0; i < 16; i++)
        await call(context, 'PutMigration', await largestChange(context, `${name}-${i}`));
      return {};
    },
  },
);
