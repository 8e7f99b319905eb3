import { MqError, type Clock } from '@raftmq/base';
import { type DueItem } from '../../state/common/due-queue.js';
import { type StateNews } from '../../state/tables/tables.js';
import { Alarm } from '../common/alarm.js';

/** A long polling receive or pull call that waits for messages. */
export interface Poll {
  readonly topic: string;
  readonly group: string;
  /** The consumer of lite topics, which has its own subscriptions; null for all other consumers. */
  readonly clientId: string | null;
  /** One queue, or null for all. */
  readonly queueId: number | null;
  /** Equal for polls that can be served by the same messages. */
  readonly filterKey: string;
  /** Maintained by the registry. */
  place: PollPlace | null;
  /**
   * Tries to serve the poll now.
   * @returns null if the poll is being served and no longer waits; otherwise the wall-clock time of
   *   the next attempt
   */
  attempt(): number | null;
  /** Called when the long polling timeout expires without a message. */
  timedOut(): void;
  /** Called when the poll must end with an error. */
  failed(error: MqError): void;
}

/** The position of a waiting poll in the registry. */
export interface PollPlace extends DueItem {
  readonly poll: Poll;
  readonly line: Line;
}

/** A consumer of lite topics. */
export interface LiteClient {
  readonly topic: string;
  readonly group: string;
  readonly clientId: string;
}

export interface PollLimits {
  /** Waiting polls per (topic, group, queue), and per consumer of lite topics. */
  readonly maxPollersPerQueue: number;
  readonly maxPollers: number;
}

/** Polls that the same messages can serve, oldest first. */
interface Line extends DueItem {
  readonly key: string;
  readonly party: Party;
  readonly polls: Set<Poll>;
}

/** All wait queues on one topic of one consumer group, or of one consumer of lite topics. */
interface Party {
  readonly topic: string;
  readonly group: string;
  readonly clientId: string | null;
  readonly lines: Map<string, Line>;
  /** Counts of waiting polls: index 0 for polls on all queues, then one index per queue. */
  readonly counts: number[];
}

/** The waiters on one topic: groups by name, and consumers of lite topics by {@link clientKey}. */
interface Parties {
  readonly groups: Map<string, Party>;
  readonly clients: Map<string, Party>;
}

/**
 * Long polling: holds receive and pull calls until messages arrive or their timeout expires.
 *
 * Polls that the same messages can serve share one wait queue. A wake-up serves each wait queue
 * from the front and stops at the first poll that finds nothing, so its cost is the number of polls
 * served plus the number of wait queues.
 */
export class PollRegistry {
  readonly #clock: Clock;
  readonly #limits: PollLimits;
  readonly #topics = new Map<string, Parties>();
  readonly #deadlines: Alarm<PollPlace>;
  readonly #lookAgain: Alarm<Line>;
  #size = 0;
  /** Changed topics and the affected consumer groups; null means all groups. */
  #news = new Map<string, Set<string> | null>();
  /** Consumer groups whose polls must be retried in all topics. */
  #groupNews = new Set<string>();
  #clientNews: LiteClient[] = [];

  constructor(clock: Clock, limits: PollLimits) {
    this.#clock = clock;
    this.#limits = limits;
    this.#deadlines = new Alarm(clock, (place) => {
      this.remove(place.poll);
      place.poll.timedOut();
    });
    this.#lookAgain = new Alarm(clock, (line) => this.#serve(line));
  }

  /** The number of waiting polls. */
  get size(): number {
    return this.#size;
  }

  /**
   * Suspends a poll until it is woken or times out.
   * @param deadlineMs the long polling timeout, on the monotonic clock
   * @param lookAgainAtMs the wall-clock time that the poll's last attempt returned
   * @throws MqError TOO_MANY_REQUESTS if too many polls are waiting
   */
  park(poll: Poll, deadlineMs: number, lookAgainAtMs: number): void {
    const party = this.#party(poll);
    const queueKey = (poll.queueId ?? -1) + 1;
    const waiting = party.counts[queueKey] ?? 0;
    if (this.#size >= this.#limits.maxPollers || waiting >= this.#limits.maxPollersPerQueue) {
      this.#dropIfEmpty(party);
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `polling full: ${waiting} polls of group ${poll.group} wait on topic ${poll.topic}, ${this.#size} in all; ` +
          'use fewer polling threads or a larger batch size',
      );
    }
    party.counts[queueKey] = waiting + 1;
    this.#size++;
    const line = lineOf(party, poll.filterKey);
    line.polls.add(poll);
    const place: PollPlace = { poll, line, dueMs: deadlineMs, heapIndex: -1 };
    poll.place = place;
    this.#deadlines.set(place, deadlineMs);
    const dueMs = this.#monotonic(lookAgainAtMs);
    if (line.heapIndex < 0 || dueMs < line.dueMs) this.#lookAgain.set(line, dueMs);
  }

  /** Removes a poll. Does nothing if the poll is not waiting. */
  remove(poll: Poll): void {
    const { place } = poll;
    if (place === null) return;
    poll.place = null;
    this.#deadlines.clear(place);
    const { line } = place;
    const { party } = line;
    line.polls.delete(poll);
    this.#size--;
    party.counts[(poll.queueId ?? -1) + 1]!--;
    if (line.polls.size > 0) return;
    this.#lookAgain.clear(line);
    party.lines.delete(line.key);
    this.#dropIfEmpty(party);
  }

  /**
   * Wakes the polls affected by applied entries. The wake-up runs in a microtask after the Raft
   * driver returns, so each poll is retried once for any number of entries.
   */
  applied({ arrivals, groupsChanged, touched }: StateNews): void {
    if (this.#size === 0) return;
    if (this.#news.size + this.#groupNews.size + this.#clientNews.length === 0)
      queueMicrotask(() => this.#tellNews());
    for (const topic of arrivals) this.#news.set(topic.config.name, null);
    for (const group of groupsChanged) this.#groupNews.add(group);
    for (const { topic, group, clientId } of touched) {
      if (clientId !== undefined) {
        this.#clientNews.push({ topic, group, clientId });
        continue;
      }
      const groups = this.#news.get(topic);
      if (groups === undefined) this.#news.set(topic, new Set([group]));
      else groups?.add(group);
    }
  }

  /** Retries the polls on a topic, for one consumer group or (with null) for all. */
  wake(topic: string, group: string | null): void {
    const groups = this.#topics.get(topic)?.groups;
    if (groups === undefined) return;
    if (group === null) for (const party of [...groups.values()]) this.#serveParty(party);
    else this.#serveParty(groups.get(group));
  }

  /** Retries the polls of a consumer of lite topics. */
  wakeClient({ topic, group, clientId }: LiteClient): void {
    this.#serveParty(this.#topics.get(topic)?.clients.get(clientKey(group, clientId)));
  }

  /** Retries all polls of a consumer group after its configuration changed. */
  wakeGroup(group: string): void {
    for (const { groups, clients } of [...this.#topics.values()]) {
      this.#serveParty(groups.get(group));
      for (const party of [...clients.values()]) if (party.group === group) this.#serveParty(party);
    }
  }

  /** Fails every poll, or those of one topic. */
  failAll(error: MqError, topic: string | null = null): void {
    for (const [name, { groups, clients }] of [...this.#topics]) {
      if (topic !== null && name !== topic) continue;
      const polls = [...groups.values(), ...clients.values()].flatMap((party) =>
        [...party.lines.values()].flatMap((line) => [...line.polls]),
      );
      for (const poll of polls) {
        this.remove(poll);
        poll.failed(error);
      }
    }
  }

  /** Cancels all timers. Call {@link failAll} first. */
  stop(): void {
    this.#deadlines.stop();
    this.#lookAgain.stop();
  }

  #tellNews(): void {
    const news = this.#news;
    const groupNews = this.#groupNews;
    this.#news = new Map();
    this.#groupNews = new Set();
    const clientNews = this.#clientNews;
    this.#clientNews = [];
    for (const [topic, groups] of news) {
      if (groups === null) this.wake(topic, null);
      else for (const group of groups) this.wake(topic, group);
    }
    for (const group of groupNews) this.wakeGroup(group);
    for (const client of clientNews) this.wakeClient(client);
  }

  #serveParty(party: Party | undefined): void {
    if (party === undefined) return;
    for (const line of [...party.lines.values()]) this.#serve(line);
  }

  #serve(line: Line): void {
    for (const poll of line.polls) {
      const lookAgainAtMs = poll.attempt();
      if (lookAgainAtMs !== null) {
        this.#lookAgain.set(line, this.#monotonic(lookAgainAtMs));
        return;
      }
      this.remove(poll);
    }
  }

  /** Converts a wall-clock time to the monotonic clock. */
  #monotonic(atWallMs: number): number {
    return this.#clock.monotonicMs() + Math.max(0, atWallMs - this.#clock.wallMs());
  }

  #party({ topic, group, clientId }: Poll): Party {
    let parties = this.#topics.get(topic);
    if (parties === undefined) {
      parties = { groups: new Map(), clients: new Map() };
      this.#topics.set(topic, parties);
    }
    const [among, key] = placeOf(parties, group, clientId);
    let party = among.get(key);
    if (party === undefined) {
      party = { topic, group, clientId, lines: new Map(), counts: [0] };
      among.set(key, party);
    }
    return party;
  }

  #dropIfEmpty({ topic, group, clientId, lines }: Party): void {
    const parties = this.#topics.get(topic);
    if (lines.size > 0 || parties === undefined) return;
    const [among, key] = placeOf(parties, group, clientId);
    among.delete(key);
    if (parties.groups.size + parties.clients.size === 0) this.#topics.delete(topic);
  }
}

function placeOf(
  { groups, clients }: Parties,
  group: string,
  clientId: string | null,
): readonly [among: Map<string, Party>, key: string] {
  return clientId === null ? [groups, group] : [clients, clientKey(group, clientId)];
}

function clientKey(group: string, clientId: string): string {
  return `${group}/${clientId}`;
}

function lineOf(party: Party, key: string): Line {
  let line = party.lines.get(key);
  if (line === undefined) {
    line = { key, party, polls: new Set(), dueMs: Infinity, heapIndex: -1 };
    party.lines.set(key, line);
  }
  return line;
}
