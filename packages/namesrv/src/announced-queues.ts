/*
 * A remoting consumer finds a new queue only when it refreshes its route and then rebalances. A
 * producer that wrote to the queue earlier would make its messages wait (ADR 0101).
 *
 * Invariant: a connection is given a queue for writing if the queue was in its first route of the
 * topic, or has been in its routes for `DISCOVERY_MS`. A whole broker group is withheld only while the
 * connection can write to another that fails over, because operators restart single masters in turn.
 * Tools connect for each command, and so see the topic as it is. A client that asks the NameServers in
 * turn has no first route, because its previous one may be from another NameServer.
 */

import { BoundedMap, gauge, type ProbedMetric } from '@raftmq/base';
import { remotingSdk, WRITABLE, isGroupTopic } from '@raftmq/protocol';
import { type Growth } from './route-table.js';

/** An element of `queueDatas` in a route. */
export interface QueueData {
  readonly brokerName: string;
  readonly perm: number;
  readonly readQueueNums: number;
  readonly writeQueueNums: number;
}

/** The queues of one broker group in the routes of one connection. */
interface Announcement {
  readonly brokerName: string;
  /** The number of queues that consumers have had time to find. */
  readonly known: number;
  /** The number of queues in the last route, and since when routes have that many. */
  readonly listed: number;
  readonly listedAtMs: number;
}

const DISCOVERY_MS = remotingSdk.routeIntervalMs + remotingSdk.rebalanceIntervalMs;
/** Of all connections together. A route that was dropped from the table counts as the first again. */
const ROUTES_MAX = 100_000;
/** A route that is not asked for again is that of a closed connection. */
const UNUSED_MS = 10 * remotingSdk.routeIntervalMs;

/** Remembers the queues in the routes that each connection was given. The caller passes the time. */
export class AnnouncedQueues {
  /** By connection and topic; the least recently used first. */
  readonly #routes = new BoundedMap<string, { groups: readonly Announcement[]; atMs: number }>(
    ROUTES_MAX,
  );

  /** The number of remembered routes. */
  get size(): number {
    return this.#routes.size;
  }

  /**
   * @param failsOver the names of the broker groups that stay writable when one broker stops
   * @param growths for a client that asks the NameServers in turn: that of each element of `queues`
   * @returns `queues`, without the write permission for those that consumers may not know yet
   */
  announce<Q extends QueueData>(
    connectionId: string,
    topic: string,
    queues: readonly Q[],
    failsOver: readonly string[],
    nowMs: number,
    growths: readonly Growth[] = [],
  ): readonly Q[] {
    if (isGroupTopic(topic)) return queues;
    this.#dropUnused(nowMs);
    const key = `${connectionId} ${topic}`;
    const before =
      this.#routes.get(key)?.groups ?? growths.map((one, i) => sinceGrowth(queues[i]!, one));
    const delayed = queues.map((one) => following(before, one, nowMs));
    const mayWithhold = queues.some(
      ({ brokerName, perm }, i) =>
        delayed[i]!.known > 0 && (perm & WRITABLE) !== 0 && failsOver.includes(brokerName),
    );
    const groups = delayed.map((one) =>
      one.known > 0 || mayWithhold ? one : { ...one, known: one.listed },
    );
    this.#routes.renew(key, { groups, atMs: nowMs });
    return queues.map((one, i) => limitedTo(one, groups[i]!.known));
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_namesrv_remembered_routes',
        'Routes of remoting connections that are remembered, to delay writes to new queues; at most 100,000.',
        () => this.size,
      ),
    ];
  }

  /** Each call adds at most one route, so two steps are enough to shrink the table. */
  #dropUnused(nowMs: number): void {
    const [first, second] = this.#routes;
    for (const oldest of [first, second])
      if (oldest !== undefined && nowMs - oldest[1].atMs > UNUSED_MS)
        this.#routes.delete(oldest[0]);
  }
}

/** The announcement of a client that has had a route at all times. */
function sinceGrowth(queues: QueueData, { fromQueues, atMs }: Growth): Announcement {
  return {
    brokerName: queues.brokerName,
    known: fromQueues,
    listed: listedIn(queues),
    listedAtMs: atMs,
  };
}

function listedIn({ readQueueNums, writeQueueNums }: QueueData): number {
  return Math.max(readQueueNums, writeQueueNums);
}

function following(
  before: readonly Announcement[],
  queues: QueueData,
  nowMs: number,
): Announcement {
  const { brokerName } = queues;
  const listed = listedIn(queues);
  const last = before.find((one) => one.brokerName === brokerName);
  if (last === undefined) return { brokerName, known: 0, listed, listedAtMs: nowMs };
  const known = Math.min(
    listed,
    nowMs - last.listedAtMs >= DISCOVERY_MS ? last.listed : last.known,
  );
  return { brokerName, known, listed, listedAtMs: listed > last.listed ? nowMs : last.listedAtMs };
}

function limitedTo<Q extends QueueData>(queues: Q, count: number): Q {
  return count === 0
    ? { ...queues, perm: queues.perm & ~WRITABLE }
    : { ...queues, writeQueueNums: Math.min(queues.writeQueueNums, count) };
}
