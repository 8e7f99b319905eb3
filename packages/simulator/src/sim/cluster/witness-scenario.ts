import { type Prng } from '@raftmq/base';
import { withLogDamage } from './scenario-bias.js';
import { withReplicaChanges, type FaultKind, type Scenario } from './scenario.js';
import { withSickMember } from './sick-member.js';

/** They could take the only copy of an entry. The operator removes disks when that is safe. */
const LOSING: readonly FaultKind[] = ['old-copy', 'lose-state'];

/**
 * Adapts a scenario to two replicas and a witness. The last digit of the seed selects what is added
 * to its faults: 0 has one member down at a time instead, 3 and 7 damage logs, 4 and 8 begin as a pair
 * and replace members, 5 has ASYNC_FLUSH, and 6 reorders many marks. As always, 2 and 9 need snapshots.
 * Every second seed that ends with 0 or 1 has a sick member instead.
 */
export function withWitness(drawn: Scenario, random: Prng): Scenario {
  const unitMs = drawn.core.minElectionTimeoutMs!;
  const scenario: Scenario = {
    ...drawn,
    witness: 'faults',
    nodeCount: 2,
    leaderStays: false,
    // The same ratio as that of the defaults.
    core: { ...drawn.core, minFollowerBytesPerMs: drawn.core.maxUncommittedBytes! / 16 / unitMs },
    network: { ...drawn.network, loss: Math.min(drawn.network.loss, 0.1), bytesPerMs: Infinity },
    driver: { ...drawn.driver, brokerRole: 'SYNC_DOUBLE_WRITE' },
    faults: [...drawn.faults.filter((kind) => !LOSING.includes(kind)), 'kill', 'reset'],
    recordBytesMax: Math.min(drawn.recordBytesMax, 2000),
  };
  if (drawn.seed % 20 === 10 || drawn.seed % 20 === 11)
    return withSickMember(
      oneDown(scenario, unitMs),
      2 * Math.floor(drawn.seed / 20) + (drawn.seed % 2),
    );
  switch (drawn.seed % 10) {
    case 0:
      return oneDown(scenario, unitMs);
    case 3:
    case 7:
      return withLogDamage(scenario);
    case 4:
    case 8:
      return { ...withReplicaChanges(scenario), nodeCount: 2, safetyMs: unitMs * 60 };
    case 5:
      return {
        ...scenario,
        flushDiskType: 'ASYNC_FLUSH',
        flushIntervalMs: random.pick([200, 2000]),
        faults: [...scenario.faults, 'power-loss'],
      };
    case 6:
      return {
        ...scenario,
        network: {
          ...scenario.network,
          latencyMeanMs: unitMs * 0.04,
          reorders: true,
          duplicates: 0.2,
        },
        core: { ...scenario.core, maxInflightAppends: 2 },
        faults: ['reset', 'reset', 'reset', 'kill'],
        faultEveryMs: unitMs / 2,
        faultLengthMaxMs: unitMs / 2,
        thinkMs: unitMs * 0.1,
        safetyMs: unitMs * 30,
      };
    default:
      return scenario;
  }
}

/** A healthy network and fast disks, so that the time of a failover has a bound. */
function oneDown(scenario: Scenario, unitMs: number): Scenario {
  return {
    ...scenario,
    witness: 'one-down',
    faults: [],
    newLeaderFaultProbability: 0,
    network: {
      ...scenario.network,
      latencyMinMs: unitMs * 0.001,
      latencyMeanMs: unitMs * 0.002,
      loss: 0,
      duplicates: 0,
      reorders: false,
    },
    disk: { ...scenario.disk, writeMaxMs: unitMs * 0.001, syncMaxMs: unitMs * 0.005 },
    core: { ...scenario.core, maxAppendBytes: 65_536 },
    flushDiskType: 'SYNC_FLUSH',
    thinkMs: unitMs * 0.2,
    safetyMs: unitMs * 40,
  };
}
