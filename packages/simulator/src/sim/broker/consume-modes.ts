/* The `modes` workload: remoting groups with client rebalancing, server-side PULL and POP. */
import { type Prng } from '@raftmq/base';
import { metadataEntry } from '@raftmq/broker-store/schema';
import { type BrokerScenario, type SimGroup } from './broker-scenario.js';
import { SimClient } from './clients.js';

const HOUR_MS = 3_600_000;

/** Replaces the groups of a scenario that has remoting clients. */
export function withConsumeModes(scenario: BrokerScenario, random: Prng): BrokerScenario {
  const { unitMs } = scenario;
  const first = scenario.groups[0]!;
  const group = (name: string, topic: string, serverSideFraction: number): SimGroup => ({
    ...first,
    config: { ...first.config, name, maxAttempts: random.pick([2, 4, 6]) },
    topic,
    consumers: random.withProbability(0.2) ? 1 : 0,
    remoting: {
      members: random.integer(1, 2),
      orderly: false,
      retriesMax: random.integer(0, 2),
      serverSideFraction,
    },
  });
  return {
    ...scenario,
    groups: [
      group('server', 'normal', 1),
      // Its retry topic has the name of the first group's POP retry topic.
      group('server_normal', 'normal', 0),
      group('changing', random.pick(['normal', 'tx', 'delay']), 0.6),
    ],
    remoting: {
      ...scenario.remoting!,
      cutsOffOrderly: false,
      restartEveryMs: unitMs * random.pick([3, 10, Infinity]),
      poisonFraction: random.pick([0.1, 0.3]),
      bornAgoMs: random.pick([0, 4 * HOUR_MS - 5 * unitMs, 5 * HOUR_MS]),
      switchEveryMs: unitMs * random.pick([2, 6, Infinity]),
    },
  };
}

/** Starts each group in POP mode or leaves it in PULL mode, and then switches them under traffic. */
export class ModeOperator extends SimClient {
  protected override async run(): Promise<void> {
    const { scenario, watch } = this.tools;
    const { unitMs, groups } = scenario;
    const { switchEveryMs } = scenario.remoting!;
    const switchable = groups.filter(({ remoting }) => remoting!.serverSideFraction! > 0);
    const popping = new Set<SimGroup>();
    const toSwitch = new Set(switchable.filter(() => this.random.withProbability(0.8)));
    while (!this.stopping) {
      for (const group of switchable) {
        const { config, topic } = group;
        if (this.random.withProbability(unitMs / 4 / switchEveryMs!)) toSwitch.add(group);
        if (!toSwitch.has(group) || !watch.oracle.groups.has(config.name)) continue;
        const mode = popping.has(group) ? 'PULL' : 'POP';
        const { kind } = await this.call({
          label: `set ${config.name} to ${mode}`,
          run: ({ cluster }) => cluster.put(...metadataEntry('mode', [config.name, topic], mode)),
        });
        if (kind !== 'ok') continue;
        toSwitch.delete(group);
        if (!popping.delete(group)) popping.add(group);
      }
      await this.sleep(unitMs / 4);
    }
  }
}
