/* What a simulated migration must guarantee. It judges by the servers' state, and shares no code with the commands. */
import { MIGRATION_LEASE_MS, READABLE, WRITABLE } from '@raftmq/protocol';
import { type Broker, type Nameserver } from './servers.js';
import { REGISTER_INTERVAL_MS, type Site, TOPICS } from './site.js';

/** The time in which RaftMQ notices a restarted NameServer or the end of a pause, and registers. */
const NOTICE_MS = 1_500;

export class Checker {
  /** When a command was last killed or frozen, or has failed. */
  interruptedAtMs = -Infinity;
  /** When RaftMQ last left the old cluster, in Unix milliseconds. {@link needOf} has checked what it held then. */
  leftAtMs = -Infinity;
  readonly #site: Site;
  /** The old brokers that an operator has declared lost. No command waits to give them their permissions back. */
  readonly #givenUp = new Set<string>();
  /** By topic: when its last pause ends, or was ended early by a command. The routes follow within `NOTICE_MS`. */
  readonly #pauseEndsAtMs = new Map<string, number>();
  /** By topic and NameServer: since when it has had no writable queue, at all and without an excuse. */
  readonly #lacking = new Map<string, { sinceMs: number; unexcusedSinceMs: number | null }>();

  constructor(site: Site) {
    this.#site = site;
    site.every(250, () => this.#check());
    for (const one of site.nameservers) one.onChange = () => this.#check();
  }

  /** Whether a topic that a command can know of has lacked a writable queue at a NameServer since a time. */
  isBrokenSince(atMs: number): boolean {
    const { fresh, nameservers } = this.#site;
    const isKnown = (topic: string): boolean =>
      fresh.records.has(topic) || nameservers.some((one) => one.route(topic).size > 0);
    return [...this.#lacking].some(
      ([key, { sinceMs }]) => sinceMs < atMs && isKnown(key.split(' ')[0]!),
    );
  }

  /** @returns why a broker must not go away now; null if it may */
  needOf(broker: Broker, quietMs: number): string | null {
    const { consumers, fresh, clock } = this.#site;
    const except = fresh.migration?.except ?? [];
    if (broker.delayedCount > 0) return `${broker.delayedCount} delayed messages`;
    if (broker !== fresh && clock.wallMs() - broker.writtenAtMs < quietMs) return 'a recent write';
    const behind = consumers.find(
      ({ topic, group }) =>
        !except.includes(`topic:${topic}`) &&
        !except.includes(`group:${group}`) &&
        !broker.isConsumed(topic, group),
    );
    return behind === undefined ? null : `messages for ${behind.group}`;
  }

  #check(): void {
    const { world, fresh, nameservers, old, consumers } = this.#site;
    for (const { name } of old)
      if (fresh.migration?.except.includes(`broker:${name}`)) this.#givenUp.add(name);
    for (const topic of TOPICS) {
      const record = fresh.records.get(topic);
      const isPause = record?.phase.endsWith('-paused') === true;
      const pauseLeftMs = isPause
        ? record.changedAtMs + record.pauseMs - this.#site.clock.wallMs()
        : -Infinity;
      const takesSends =
        record === undefined
          ? fresh.migration?.isFinishing === true &&
            !fresh.migration.except.includes(`topic:${topic}`)
          : isPause
            ? pauseLeftMs <= 0
            : ['switching', 'switched'].includes(record.phase);
      const writers = [
        ...old.filter(
          ({ topics, permission }) => ((topics.get(topic) ?? 0) & permission & WRITABLE) !== 0,
        ),
        ...(takesSends && ((fresh.topics.get(topic) ?? 0) & WRITABLE) !== 0 ? [fresh] : []),
      ];
      if (writers.length === 0 && pauseLeftMs <= 0)
        world.report('writable', `no broker takes the sends of ${topic}`);
      const endedAtMs = Math.min(this.#pauseEndsAtMs.get(topic) ?? -Infinity, world.nowMs);
      const endsAtMs = isPause ? world.nowMs + pauseLeftMs : endedAtMs;
      this.#pauseEndsAtMs.set(topic, endsAtMs);
      for (const nameserver of nameservers)
        this.#checkRoute(topic, nameserver, writers, endsAtMs - world.nowMs);

      // Only the rollback of an ordered topic hides the old queues, and only a command ends that.
      const mayHide =
        record !== undefined && record.phase !== 'rolled-back' && record.phase !== 'preparing';
      for (const { name, topics, isUp } of old)
        if (
          isUp &&
          ((topics.get(topic) ?? READABLE) & READABLE) === 0 &&
          !mayHide &&
          !this.#givenUp.has(name)
        )
          world.report('readable', `${topic} is unreadable at ${name}`);
      const isShown = fresh.migration !== null && (record !== undefined || takesSends);
      const unread = consumers.find(
        (one) => one.topic === topic && !fresh.isConsumed(topic, one.group),
      );
      if (
        fresh.migration !== null &&
        !isShown &&
        unread !== undefined &&
        fresh.lastWrittenAtMs(topic) > this.leftAtMs
      )
        world.report('readable', `RaftMQ hides messages for ${unread.group}`);
    }
  }

  #checkRoute(
    topic: string,
    nameserver: Nameserver,
    writers: readonly Broker[],
    pauseLeftMs: number,
  ): void {
    const { world, fresh, old } = this.#site;
    const { nowMs } = world;
    const key = `${topic} at ${nameserver.address}`;
    const route = nameserver.route(topic);
    if (
      !nameserver.isUp ||
      pauseLeftMs > -NOTICE_MS ||
      [...route.values()].some((bits) => (bits & WRITABLE) !== 0)
    ) {
      this.#lacking.delete(key);
      return;
    }
    const lacking = this.#lacking.get(key) ?? { sinceMs: nowMs, unexcusedSinceMs: null };
    this.#lacking.set(key, lacking);

    const running = writers.filter(
      ({ isUp, changedAtMs }) => isUp && nowMs - changedAtMs > NOTICE_MS,
    );
    const isRestarted = nowMs - nameserver.changedAtMs <= REGISTER_INTERVAL_MS + NOTICE_MS;
    const hasLostBroker = old.some(({ changedAtMs }) => changedAtMs > nameserver.changedAtMs);
    // Without RaftMQ, the old brokers would be missing just the same.
    const awaitsOld =
      isRestarted &&
      !running.includes(fresh) &&
      (!route.has(fresh.name) || route.size > 1 || hasLostBroker);
    // The route of an ordered topic is set at the NameServers before the old brokers are told.
    const isOrdered = (fresh.records.get(topic)?.order ?? 'none') !== 'none';
    const awaitsNew = route.size > 0 && writers.includes(fresh) && !running.includes(fresh);
    if (running.length === 0 || awaitsOld || awaitsNew) {
      lacking.unexcusedSinceMs = null;
      return;
    }
    lacking.unexcusedSinceMs ??= nowMs;

    // If the command stops in between, RaftMQ repairs that route when the lease has expired.
    const repairMs = MIGRATION_LEASE_MS + 2 * NOTICE_MS;
    const wasInterrupted = nowMs - this.interruptedAtMs < repairMs;
    // Queues that replace those of a crashed server take a moment to be registered.
    const isOpening =
      lacking.sinceMs < lacking.unexcusedSinceMs ||
      old.some(({ changedAtMs }) => nowMs - changedAtMs <= NOTICE_MS) ||
      (isRestarted && running.includes(fresh));
    const allowedMs =
      isOrdered && wasInterrupted ? repairMs : isOrdered || isOpening ? NOTICE_MS : -1;
    if (nowMs - lacking.unexcusedSinceMs > allowedMs)
      world.report('writable', `${key} has the route ${JSON.stringify([...route])}`);
  }
}
