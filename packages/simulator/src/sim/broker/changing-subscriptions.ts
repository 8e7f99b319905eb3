import { type Prng } from '@raftmq/base';
import {
  deadLetterProperty,
  deadLetterReason,
  deadLetterTopic,
  propertyName,
  retryTopic,
  tagFilter,
} from '@raftmq/protocol';
import { type LogOracle } from '../../model/log-oracle.js';
import { type LoggedMessage } from '../../model/logged-message.js';
import { withReplicaChanges, type Scenario } from '../cluster/scenario.js';
import { sqlFilter, type BrokerScenario, type SimGroup } from './broker-scenario.js';
import { type BrokerNode } from './client-network.js';
import { type ClientTools } from './clients.js';

const TAGS = ['a', 'b'];

/**
 * Gives a scenario with remoting clients a concurrent and an ordered group whose members change
 * their filters. One member of each always selects {@link TAGS}, so the group may skip none of them.
 */
export function withChangingSubscriptions(scenario: BrokerScenario, random: Prng): BrokerScenario {
  const { config } = scenario.groups[0]!;
  const changing = ['normal', 'fifo'].map((topic): SimGroup => {
    const name = `changing-${topic}`;
    const [consumers, members] = random.pick([
      [3, 0],
      [0, 2],
      [0, 3],
      [1, 1],
      [2, 1],
    ] as const);
    const orderly = topic === 'fifo';
    const steady = random.integer(0, consumers + members - 1);
    return {
      config: { ...config, name, fifo: orderly && (consumers > 0 || random.withProbability(0.5)) },
      topic,
      tags: TAGS,
      filter: tagFilter(TAGS),
      consumers,
      remoting: { members, orderly, retriesMax: random.integer(0, 2) },
      steadyServedBy: new Set(),
      steadyMember: `${name}-${steady < consumers ? steady : `r${steady - consumers}`}`,
    };
  });
  const kept = scenario.groups.filter(({ topic }) => topic !== 'normal' && topic !== 'fifo');
  const restartEveryMs = scenario.unitMs * random.pick([3, 8]);
  return {
    ...scenario,
    groups: [...kept.filter(({ remoting }) => remoting === undefined), ...changing],
    remoting: { ...scenario.remoting!, restartEveryMs },
  };
}

/** Reduces a scenario to the groups that change their subscriptions, and to their topics. */
export function withOnlyDeployments(
  scenario: BrokerScenario,
  pair: Scenario['pair'],
): BrokerScenario {
  const { cluster, unitMs, setup } = scenario;
  // A lease whose acknowledgment was lost must end within the run.
  const renewal = pair === 'lossy' && { renewUnseenMs: unitMs * 10 };
  const groups = scenario.groups.filter(({ steadyMember }) => steadyMember !== undefined);
  return {
    ...scenario,
    cluster: {
      ...(pair ? asPair(cluster, pair) : { ...cluster, nodeCount: 3 }),
      safetyMs: unitMs * 20,
      // Milder faults, so that the members get to change their filters.
      faultEveryMs: Math.max(cluster.faultEveryMs, unitMs * 3),
      faultLengthMaxMs: Math.min(cluster.faultLengthMaxMs, unitMs * 3),
      newLeaderFaultProbability: Math.min(cluster.newLeaderFaultProbability, 0.3),
      thinkMs: unitMs,
    },
    setup: { ...setup, messaging: { ...setup.messaging, ...renewal } },
    groups,
    topics: scenario.topics.filter(({ name }) => groups.some(({ topic }) => topic === name)),
    // Less load, so that a run with two broker groups stays short.
    producers: 1,
    messagesPerSendMax: 2,
    clientTimeoutMs: Math.min(scenario.clientTimeoutMs, unitMs * 3),
    delayMaxMs: unitMs,
    digestEvery: 200,
    remoting: { ...scenario.remoting!, producers: 1 },
  };
}

function asPair(cluster: Scenario, pair: NonNullable<Scenario['pair']>): Scenario {
  return {
    ...withReplicaChanges(cluster),
    pair,
    // The simulated retention relies on acknowledgments, which a promotion could lose.
    ...(pair === 'lossy' && { compactEveryMs: Infinity }),
    nodeCount: 2,
    driver: { ...cluster.driver, brokerRole: 'ASYNC_MASTER' },
    livenessMs: cluster.livenessMs,
  };
}

/** The number of deferred copies in the retry topics of these groups. */
export function countDeferrals(oracle: LogOracle, groups: readonly SimGroup[]): number {
  return groups
    .flatMap(({ config }) => oracle.topics.get(retryTopic(config.name))?.queues.flat() ?? [])
    .filter(({ properties }) => properties.has(propertyName.DEFERRED_AT)).length;
}

/**
 * The group with the next subscription of a member. It selects fewer tags only after the log has
 * the steady member's subscription, which is when the guarantee begins, and not after the faults.
 * The record of any broker group counts, unless a promotion could lose it.
 */
export function nextSubscription(
  { nodes, scenario, watch }: ClientTools,
  group: SimGroup,
  member: string,
  random: Prng,
  isFinal: boolean,
): SimGroup {
  if (group.deployment !== undefined) {
    const own = { ...group, ...group.deployment.subscription };
    if (own.isNarrowed) watch.oracle.lanes.narrowed.deployed(own.config.name, own.tags!);
    return own;
  }
  if ((group.steadyMember ?? member) === member) return group;
  const hasRecord = ({ application }: BrokerNode): boolean =>
    [...group.steadyServedBy!].some((brokerGroup) =>
      application?.messaging.cluster.table
        .value(`subscriptions/${group.config.name}/${brokerGroup}`)
        ?.includes(group.filter.key),
    );
  const isRecorded =
    scenario.cluster.pair === 'lossy' ? nodes.every(hasRecord) : nodes.some(hasRecord);
  // The members often agree, so that a failover can come before their first difference.
  if (!isRecorded || random.withProbability(0.3)) return group;
  if (isFinal) return { ...group, filter: sqlFilter(TAGS) };
  watch.overlapCount++;
  const tags = [random.pick(TAGS)];
  return { ...group, tags, filter: random.pick([tagFilter, sqlFilter])(tags) };
}

/** Runs a read of a member that has the subscription `own`; see `NarrowedReads`. */
export function trackedRead<T>(
  { watch: { oracle } }: ClientTools,
  own: SimGroup,
  read: () => Promise<T>,
): Promise<T> {
  if (!own.isNarrowed) return read();
  oracle.lanes.narrowed.began(own.config.name);
  return read().finally(() => oracle.lanes.narrowed.ended(own.config.name, oracle.lastIndex));
}

/** The ID of a client starts with its name. */
export function isSteadyMember(group: SimGroup, clientId: string): boolean {
  return clientId.split('@')[0] === group.steadyMember;
}

/** Called when a broker group has served a read of a client. */
export function noteRead({ brokerGroup }: ClientTools, group: SimGroup, clientId: string): void {
  if (isSteadyMember(group, clientId)) group.steadyServedBy!.add(brokerGroup);
}

/** Whether a later copy stands for the message. An ordered queue must wait for the steady member. */
export function wasDeferred(oracle: LogOracle, group: SimGroup, message: LoggedMessage): boolean {
  if ((group.steadyMember ?? group.deployment) === undefined || message.topic === 'fifo')
    return false;
  const { name } = group.config;
  return oracle.places(message.messageId).some(({ topic, index, properties }) => {
    if (index <= message.index) return false;
    if (topic === retryTopic(name)) return properties.has(propertyName.DEFERRED_AT);
    const reason = properties.get(deadLetterProperty.REASON);
    const { SUBSCRIPTIONS_DIFFER, ATTEMPTS_USED_UP } = deadLetterReason;
    const isByBroker = reason === SUBSCRIPTIONS_DIFFER || reason === ATTEMPTS_USED_UP;
    return topic === deadLetterTopic(name) && isByBroker;
  });
}
