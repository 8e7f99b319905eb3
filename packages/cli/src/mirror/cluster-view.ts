import pMap from 'p-map';
import { MqError } from '@raftmq/base';
import {
  AdminClient,
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type TopicInfo,
  type TopicStatus,
  type PullQueue,
  type ClientOptions,
} from '@raftmq/client';
import { queueKey, callFailure } from '@raftmq/client/internal';

const GROUPS_AT_ONCE = 16;

export interface SeenQueue extends PullQueue {
  readonly minOffset: number;
  readonly maxOffset: number;
}

/** A snapshot of a cluster's topics, queues, consumer groups and offsets. */
export class ClusterView {
  readonly topics = new Map<string, TopicInfo>();
  readonly groups = new Map<string, ConsumerGroupInfo>();
  /** The broker groups that responded. */
  readonly brokerGroups = new Set<string>();
  readonly #queues = new Map<string, SeenQueue[]>();
  readonly #readers = new Map<string, Set<string>>();
  readonly #offsets = new Map<string, number>();

  constructor(topics: readonly TopicStatus[], groups: readonly ConsumerGroupStatus[]) {
    for (const { brokerGroup: brokerName, topic, queues } of topics) {
      this.brokerGroups.add(brokerName);
      this.topics.set(topic.name, topic);
      const seen = queues.map((queue) => ({ ...queue, topic: topic.name, brokerName }));
      this.#queues.set(topic.name, [...this.queues(topic.name), ...seen]);
    }
    for (const { brokerGroup: brokerName, group, progress } of groups) {
      this.groups.set(group.name, group);
      for (const { topic, queueId, committedOffset, maxOffset, lag, lagEstimated } of progress) {
        this.#readers.set(topic, (this.#readers.get(topic) ?? new Set<string>()).add(group.name));
        // Messages that the filter skips can stay above the committed offset for a long time.
        const offset = lag === 0 && !lagEstimated ? maxOffset : committedOffset;
        this.#offsets.set(`${group.name}/${queueKey({ topic, brokerName, queueId })}`, offset);
      }
    }
  }

  queues(topic: string): readonly SeenQueue[] {
    return this.#queues.get(topic) ?? [];
  }

  /** The consumer groups that have read a topic. */
  readers(topic: string): readonly string[] {
    return [...(this.#readers.get(topic) ?? [])];
  }

  /** Returns the offset below which the group needs no more messages. */
  offset(group: string, queue: PullQueue): number {
    const at = (queueId: number): number | undefined =>
      this.#offsets.get(`${group}/${queueKey({ ...queue, queueId })}`);
    // If the group reads the topic, a queue is missing only if it was removed and fully consumed.
    return at(queue.queueId) ?? (at(0) === undefined ? 0 : Infinity);
  }

  /** Messages of a topic from the offsets of the group on. */
  lag(group: string, topic: string): number {
    const ahead = (queue: SeenQueue): number =>
      queue.maxOffset - Math.max(queue.minOffset, this.offset(group, queue));
    return this.queues(topic).reduce((sum, queue) => sum + Math.max(0, ahead(queue)), 0);
  }
}

/** One of the two clusters of a mirror, with all broker groups that it has or gets. */
export class MirrorSide {
  admin: AdminClient;
  /** With the addresses of all its brokers. */
  options: ClientOptions;
  readonly #title: string;
  readonly #given: string;

  constructor(title: string, options: ClientOptions) {
    this.#title = title;
    this.#given = options.endpoints;
    this.options = options;
    this.admin = new AdminClient(options);
  }

  /**
   * Fetches a snapshot. May replace `admin`, so no other request may be in flight.
   *
   * @throws MqError if no broker responds
   */
  async fetchView(reportProblem: (text: string) => void): Promise<ClusterView> {
    try {
      const known = await this.admin.brokerGroups.list({ includeDown: true });
      for (const { name, isDown } of known)
        if (isDown === true) reportProblem(`broker group ${name} of ${this.#title} is down`);
      const addresses = known.flatMap(({ replicas }) => replicas.map((one) => one.grpcAddress));
      const endpoints = [...new Set([...this.#given.split(';'), ...addresses])]
        .filter((one) => one !== '')
        .sort()
        .join(';');
      if (endpoints !== this.options.endpoints) {
        this.admin.close();
        this.options = { ...this.options, endpoints };
        this.admin = new AdminClient(this.options);
      }
      return new ClusterView(await this.admin.topics.list(), await groupsOf(this.admin));
    } catch (error) {
      const { code, message } = callFailure(error);
      throw new MqError(code, `${this.#title} does not respond: ${message}`, { cause: error });
    }
  }
}

/** Fetches every consumer group by name, because only then do brokers include its offsets. */
async function groupsOf(admin: AdminClient): Promise<readonly ConsumerGroupStatus[]> {
  const names = [...new Set((await admin.consumerGroups.list()).map(({ group }) => group.name))];
  const describe = (name: string) => admin.consumerGroups.describe(name);
  return (await pMap(names, describe, { concurrency: GROUPS_AT_ONCE })).flat();
}
