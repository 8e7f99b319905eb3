import { failureReport, runSeed, type RunOptions, type RunResult } from '@raftmq/simulator';
import { serve } from '../workers/serve.js';

/** What a seed did, and the report for whoever looks into its failure. */
export interface SeedResponse {
  readonly result: RunResult;
  readonly report: string;
}

serve<RunOptions, SeedResponse>(async (options) => {
  const result = await runSeed(options);
  return { result, report: failureReport(result, options.mutation ?? null) };
});
