/* The attackers. Each runs in a process of its own, so that it does not delay the soak's checks. */
import { anonymous } from './anonymous.js';
import { type Attacker, type Targets } from './plan.js';
import { laneConditions, oneWay, sharedTables, telemetry } from './tenant.js';

export const ATTACKERS: Readonly<Record<string, Attacker>> = {
  anonymous,
  'lane-conditions': laneConditions,
  telemetry,
  'shared-tables': sharedTables,
  'one-way': oneWay,
};

if (require.main === module) {
  const [name, targets] = process.argv.slice(2) as [string, string];
  const counts: Record<string, number> = {};
  process.on('disconnect', () => process.exit());
  setInterval(() => process.send!(counts), 1_000);
  void ATTACKERS[name]!(JSON.parse(targets) as Targets, (what) => {
    counts[what] = (counts[what] ?? 0) + 1;
  });
}
