/**
 * The first seed of every randomized test. It is fixed, so that a commit gets the same result in
 * every run. Only the weekly jobs draw a new one; `RAFTMQ_TEST_SEED` repeats such a run.
 */
export const TEST_SEED = Number(process.env['RAFTMQ_TEST_SEED'] ?? 1);

if (!Number.isInteger(TEST_SEED) || TEST_SEED < 0 || TEST_SEED >= 2 ** 31)
  throw new Error(
    `RAFTMQ_TEST_SEED must be an integer from 0 to ${2 ** 31 - 1}, not "${process.env['RAFTMQ_TEST_SEED']}"`,
  );
