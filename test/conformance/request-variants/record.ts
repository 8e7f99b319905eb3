/* Records the outcomes of Apache RocketMQ. As a program, it rewrites the stored file. */
import { writeFileSync } from 'node:fs';
import { install } from '../../bench/peers/install.js';
import { runInNamespaces } from '../remoting/with-rocketmq.js';
import {
  FAILED,
  formatRecorded,
  OUTCOMES_FILE,
  RELEASES,
  type Outcomes,
  type Recorded,
} from './outcomes.js';

/** The text of the stored file. It lacks the variants that have {@link FAILED} at a release. */
export async function record(): Promise<string> {
  install('Release4');
  install('Remoting');
  const recorded: Recorded = {};
  const runs = RELEASES.toReversed().map(async (release) => ({
    release,
    ...(await runInNamespaces<Outcomes>('conformance/request-variants/rocketmq.ts', release)),
  }));
  for (const { release, lines, result } of await Promise.all(runs)) {
    if (result === undefined) throw new Error(`RocketMQ ${release} failed:\n${lines.join('\n')}`);
    for (const [request, outcomes] of Object.entries(result))
      for (const [variant, outcome] of Object.entries(outcomes)) {
        const variants = (recorded[request] ??= {});
        variants[variant] = { [release]: outcome, ...variants[variant] };
      }
  }
  for (const variants of Object.values(recorded))
    for (const [variant, outcomes] of Object.entries(variants))
      if (Object.values(outcomes).some((one) => one.startsWith(FAILED))) delete variants[variant];
  return formatRecorded(recorded);
}

if (require.main === module) void record().then((text) => writeFileSync(OUTCOMES_FILE, text));
