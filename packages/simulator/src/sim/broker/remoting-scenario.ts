import { type Prng } from '@raftmq/base';
import { type GroupConfig } from '@raftmq/broker/internal';
import { tagFilter } from '@raftmq/protocol';
import { sqlFilter, type BrokerScenario, type SimGroup } from './broker-scenario.js';

/** The broker takes a group for orderly this long after its last lock, at any time scale. */
const ORDERLY_MS = 30_000;

/** Adds remoting producers, and consumer groups with remoting members, to a scenario. */
export function withRemoting(scenario: BrokerScenario, random: Prng): BrokerScenario {
  const { unitMs, setup, cluster } = scenario;
  const secondMs = unitMs / 5;
  const cutsOffOrderly = random.fork('cut off').withProbability(0.15);
  /** A lock must last for a minute, and another member must want it, to show whether it is too short. */
  const unlessCutOff = <T>(drawn: T, fixed: T): T => (cutsOffOrderly ? fixed : drawn);
  const group = (
    config: Pick<GroupConfig, 'name' | 'fifo' | 'consumeFrom'>,
    topic: string,
    consumers: number,
  ): SimGroup => {
    const tags = random.withProbability(0.3) ? ['a', 'b'] : null;
    return {
      config: {
        ...scenario.groups[0]!.config,
        ...config,
        retryPolicy: { kind: 'list', waitsMs: [unitMs * random.pick([1, 4])] },
      },
      topic,
      tags,
      filter: random.withProbability(0.7) ? tagFilter(tags) : sqlFilter(tags),
      consumers,
      remoting: {
        members: unlessCutOff(random.integer(1, 2), 2),
        orderly: topic === 'fifo',
        retriesMax: random.integer(0, 2),
      },
    };
  };
  const mixedTopic = random.pick(['normal', 'fifo']);
  const groups = [
    group({ name: 'pull', fifo: false }, random.pick(['normal', 'normal', 'tx', 'delay']), 0),
    group({ name: 'locked', fifo: random.withProbability(0.5) }, 'fifo', 0),
    group({ name: 'mixed', fifo: mixedTopic === 'fifo' }, mixedTopic, 1),
    group(
      { name: 'latest', fifo: false, consumeFrom: { kind: 'last' } },
      'normal',
      random.integer(0, 1),
    ),
  ].filter(({ config }) => random.withProbability(config.name === 'latest' ? 0.3 : 0.7));
  return {
    ...scenario,
    cluster: { ...cluster, livenessMs: cluster.livenessMs + ORDERLY_MS },
    setup: {
      ...setup,
      messaging: { ...setup.messaging, pulledQueueHoldMs: Math.round(10 * secondMs) },
    },
    // The new groups replace the gRPC groups with filters, so that a run takes about as long.
    groups: [...scenario.groups.filter(({ tags }) => tags === null), ...groups],
    // Operator actions are what clients with their own offsets are most likely to miss.
    recreateTopicEveryMs: unitMs * unlessCutOff(random.pick([1.5, 3, Infinity]), Infinity),
    resetEveryMs: scenario.resetEveryMs === Infinity ? Infinity : unitMs,
    groupChangeEveryMs: unitMs * unlessCutOff(random.pick([1, 3, Infinity]), Infinity),
    remoting: {
      secondMs,
      producers: random.integer(1, 2),
      routePollMs: secondMs * random.pick([5, 30]),
      restartEveryMs: unitMs * unlessCutOff(random.pick([5, 20, Infinity]), Infinity),
      cachedMessagesMax: random.pick([2, 1_000]),
      listenerMs: unitMs * random.pick([0, 0.05, 0.4]),
      cutsOffOrderly,
      hasUnknownClients: random.fork('unknown clients').withProbability(0.3),
      poisonFraction: random.pick([0, 0.1, 0.3]),
    },
  };
}

/** As {@link withRemoting}, and consumers that are behind are sent to followers. */
export function withFollowerReads(drawn: BrokerScenario, random: Prng): BrokerScenario {
  const scenario = withRemoting(drawn, random);
  const slaveReadLagBytes = random.pick([0, 0, 2_000]);
  return { ...scenario, remoting: { ...scenario.remoting!, slaveReadLagBytes } };
}
