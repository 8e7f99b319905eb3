/*
 * Spreads the leaders of broker groups over machines, and then over zones. Each leader looks at the
 * NameServers' view of the cluster at random intervals, and decides only about its own leadership.
 *
 * In a broker group with a floating address, the holder leads instead, so that no request is forwarded.
 *
 * Invariant: every other transfer lowers the sum of the squared leader counts of the machines, or keeps
 * it and lowers that of the zones. Transfers therefore end once the cluster stops changing.
 */

import {
  assert,
  errorText,
  counter,
  withLabels,
  PeriodicTask,
  type Clock,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { type GroupRoute } from '@raftmq/protocol';
import { type RaftDriver, type RaftStatus } from '@raftmq/raft';
import { type BrokerSettings } from '../../config/settings.js';
import { currentFollowers } from '../peers/current-followers.js';

/** Where a replica runs; '' or absent = unknown. */
interface Location {
  readonly nodeId: number;
  readonly machineName?: string;
  readonly zone?: string;
}

type LocationKey = 'machineName' | 'zone';

interface LocatedGroup {
  readonly leaderId: number;
  readonly replicas: readonly Location[];
}

export interface LeaderBalancerOptions {
  readonly settings: Pick<
    BrokerSettings,
    'cluster' | 'brokerGroup' | 'nodeId' | 'leaderBalanceIntervalMs' | 'maxReadyLagEntries'
  >;
  readonly driver: Pick<RaftDriver, 'status' | 'transferLeadership'>;
  /** Rejects if no NameServer responds. */
  readonly cluster: () => Promise<readonly GroupRoute[]>;
  /** Resolves with null if the replica does not respond. */
  readonly statusOf: (nodeId: number) => Promise<{ readonly storageCondition: string } | null>;
  /** The holder of the floating address; null if routes do not name one. */
  readonly holderId: () => number | null;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** While balancing is turned off, the setting is read at this interval. */
const OFF_INTERVAL_MS = 5_000;

/**
 * The replica that should take over from the leader of `own`; null if no transfer helps.
 * @param groups all broker groups of the cluster, including `own`
 * @param candidates the ids of the replicas of `own` that can lead now
 */
export function betterLeader(
  groups: readonly LocatedGroup[],
  own: LocatedGroup,
  candidates: readonly number[],
): number | null {
  const leaderOf = ({ leaderId, replicas }: LocatedGroup): Location | undefined =>
    replicas.find(({ nodeId }) => nodeId === leaderId);
  const from = leaderOf(own);
  if (!from?.machineName) return null;
  // A broker group can stay without a leader for long, so the others do not wait for its election.
  const others = groups.filter((group) => group !== own).flatMap((group) => leaderOf(group) ?? []);
  const gain = (to: Location, key: LocationKey): number => {
    const leadersAt = (at: Location): number => others.filter((one) => one[key] === at[key]).length;
    return from[key] && to[key] ? leadersAt(from) - leadersAt(to) : 0;
  };
  const [best] = own.replicas
    .filter((to) => Boolean(to.machineName) && candidates.includes(to.nodeId))
    .map((to) => ({ to, machine: gain(to, 'machineName'), zone: gain(to, 'zone') }))
    .filter(({ machine, zone }) => (machine || zone) > 0)
    .sort((a, b) => b.machine - a.machine || b.zone - a.zone);
  if (best === undefined) return null;
  const change = (key: LocationKey): number =>
    squaredCounts([...others, best.to], key) - squaredCounts([...others, from], key);
  assert((change('machineName') || change('zone')) < 0, 'a transfer spreads the leaders');
  return best.to.nodeId;
}

/** The sum of the squared numbers of leaders on each known machine, or in each known zone. */
function squaredCounts(leaders: readonly Location[], key: LocationKey): number {
  const counts = new Map<string, number>();
  for (const { [key]: name } of leaders) if (name) counts.set(name, (counts.get(name) ?? 0) + 1);
  return [...counts.values()].reduce((total, count) => total + count ** 2, 0);
}

/**
 * The ids of the voters that may take over; none unless this replica leads. There are also none while
 * a connected follower is catching up: a transfer would interrupt it, and could return leadership to
 * a replica that resigned because it cannot read the entries that the follower needs.
 */
export function transferCandidates(
  status: Pick<RaftStatus, 'writable' | 'peers' | 'peersConnected' | 'members' | 'commitIndex'>,
  maxLagEntries: number,
): number[] {
  if (!status.writable) return [];
  const current = currentFollowers(status, maxLagEntries);
  const connected = status.peers.filter(({ id }) => status.peersConnected.includes(id));
  if (current.length < connected.length) return [];
  // A replica with a slow disk would transfer the leadership back (R28).
  const slow = status.peers.filter(({ isSlow }) => isSlow).map(({ id }) => id);
  return current.filter(({ id, voter }) => voter && !slow.includes(id)).map(({ id }) => id);
}

/** Transfers this replica's leadership when {@link betterLeader} names a follower. */
export class LeaderBalancer {
  /** The number of completed transfers. */
  transfers = 0;
  readonly task: PeriodicTask;
  readonly #options: LeaderBalancerOptions;

  constructor(options: LeaderBalancerOptions) {
    const { settings, clock, logger } = options;
    this.#options = options;
    this.task = new PeriodicTask({
      clock,
      // At a fixed interval, the leaders of one machine would all move to the same other machine.
      intervalMs: () =>
        (settings.leaderBalanceIntervalMs || OFF_INTERVAL_MS) * (0.5 + Math.random()),
      run: () => this.#balance(),
      onError: (error) =>
        logger.warn({ error: errorText(error) }, 'leader balancing failed and will be retried'),
    });
  }

  async #balance(): Promise<void> {
    const { settings, driver, cluster, logger } = this.#options;
    if (settings.leaderBalanceIntervalMs === 0 || this.#candidates().length === 0) return;
    const groups = (await cluster()).filter((one) => one.cluster === settings.cluster);
    const own = groups.find(({ brokerGroup }) => brokerGroup === settings.brokerGroup);
    if (own?.leaderId !== settings.nodeId) return;
    const holderId = this.#options.holderId();
    const choose = (ids: readonly number[]): number | null =>
      holderId === null
        ? betterLeader(groups, own, ids)
        : (ids.find((id) => id === holderId) ?? null);
    if (choose(this.#candidates()) === null) return;
    const intact = await this.#withIntactStorage(this.#candidates());
    const candidates = this.#candidates().filter((id) => intact.includes(id));
    const target = choose(candidates);
    if (target === null || !this.task.isStarted) return;
    await driver.transferLeadership(target);
    this.transfers++;
    const purpose = holderId === null ? 'spread the leaders' : 'the holder of the floating address';
    logger.info({ to: target }, `leadership transferred to ${purpose}`);
  }

  async #withIntactStorage(ids: readonly number[]): Promise<number[]> {
    const statuses = await Promise.all(ids.map((id) => this.#options.statusOf(id)));
    return ids.filter((_, i) => statuses[i]?.storageCondition === '');
  }

  #candidates(): number[] {
    const { settings, driver } = this.#options;
    return transferCandidates(driver.status(), settings.maxReadyLagEntries);
  }
}

/** @param balancer null if this replica does not balance leaders */
export function balancerMetrics(
  balancer: LeaderBalancer | null,
  brokerGroup: string,
): ProbedMetric[] {
  return withLabels({ broker_group: brokerGroup }, [
    counter(
      'raftmq_leader_balance_transfers_total',
      'Times this replica transferred its leadership to spread the leaders, or to the holder of the floating address.',
      () => balancer?.transfers ?? 0,
    ),
  ]);
}
