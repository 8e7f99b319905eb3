import { failureReport, runSeed, type RunOptions, type RunResult } from '@raftmq/simulator';
import { serve } from '../workers/serve.js';

/** The result of one seed, and the report to print if it failed. */
export interface SeedResponse {
  readonly result: RunResult;
  readonly report: string;
}

serve<RunOptions, SeedResponse>(async (options) => {
  const result = await runSeed(options);
  return { result, report: failureReport(result, options.mutation ?? null) };
});
