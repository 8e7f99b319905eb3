/* What the consumer groups of a topic have left to consume, at the brokers of either cluster. */
import { isMqError } from '@raftmq/base';
import { groupOfGroupTopic, READABLE, responseCode, retryTopic } from '@raftmq/protocol';
import { queuesOf } from '../catalog.js';
import { type RemotingBroker } from '../remoting-broker.js';
import { type Survey, union } from './clusters.js';
import { decodeResponse, type Member } from '../responses.js';

/** The members of a consumer group at one broker. Those behind a proxy are not among them. */
export interface Members {
  readonly members: readonly Member[];
  readonly isBroadcasting: boolean;
  readonly topics: readonly string[];
}

/** The offsets of one queue. */
export interface QueueRange {
  readonly side: Side;
  readonly broker: RemotingBroker;
  readonly queueId: number;
  readonly minOffset: number;
  readonly maxOffset: number;
}

/** What a consumer group has not consumed at one broker group. */
export interface Backlog {
  readonly group: string;
  readonly brokerGroup: string;
  /** null if a broadcasting member does not report its offsets. */
  readonly count: number | null;
}

export type Side = 'old' | 'new';

/** Reads the consumers of both clusters. It remembers every response, so use one for each survey. */
export class Consumers {
  readonly #survey: Survey;
  readonly #responses = new Map<string, Promise<unknown>>();

  constructor(survey: Survey) {
    this.#survey = survey;
  }

  /** The consumer groups that have offsets in the topic at an old broker, or subscribe to it there. */
  readers(topic: string): Promise<string[]> {
    return this.#once(`readers ${topic}`, async () => {
      const lists = this.#survey.old.map(async ({ broker, catalog }) => {
        if (!catalog.topics.has(topic)) return [];
        // The offsets of a deleted group may remain.
        return (await broker.readersOf(topic)).filter((one) => catalog.groups.has(one));
      });
      return union(...(await Promise.all(lists)));
    });
  }

  /** The {@link readers} that are not excepted, and those of their groups that have no offsets there yet. */
  async awaited(topic: string): Promise<string[]> {
    const { fresh, isWanted } = this.#survey;
    const others = fresh.flatMap(({ topics }) => topics.get(topic)?.readers ?? []);
    const known = (name: string): boolean =>
      this.#survey.old.some(({ catalog }) => catalog.groups.has(name));
    const owner = groupOfGroupTopic(topic) ?? '';
    const own = topic === retryTopic(owner) ? [owner] : [];
    const groups = [...own, ...others.map(({ group }) => group)].filter(known);
    return union(await this.readers(topic), groups).filter((name) => isWanted(name, 'group'));
  }

  members(broker: RemotingBroker, consumerGroup: string): Promise<Members> {
    return this.#once(`members ${broker.name} ${consumerGroup}`, async () => {
      const options = { accepted: [responseCode.CONSUMER_NOT_ONLINE] };
      const response = await broker.call(
        'GET_CONSUMER_CONNECTION_LIST',
        { consumerGroup },
        options,
      );
      const {
        connectionSet = [],
        messageModel = '',
        subscriptionTable = {},
      } = response.code === responseCode.SUCCESS
        ? decodeResponse(broker.name, 'GET_CONSUMER_CONNECTION_LIST', response)
        : {};
      const isBroadcasting = messageModel === 'BROADCASTING';
      return { members: connectionSet, isBroadcasting, topics: Object.keys(subscriptionTable) };
    });
  }

  /** The members of a consumer group at any old broker. */
  async oldMembers(group: string): Promise<Members> {
    const all = await Promise.all(
      this.#survey.old.map(({ broker }) => this.members(broker, group)),
    );
    const byId = new Map(all.flatMap(({ members }) => members.map((one) => [one.clientId, one])));
    return {
      members: [...byId.values()],
      isBroadcasting: all.some(({ isBroadcasting }) => isBroadcasting),
      topics: union(...all.map(({ topics }) => topics)),
    };
  }

  /** Whether a consumer group is configured for order, or has a member with an orderly listener. */
  async isOrderly(group: string): Promise<boolean> {
    for (const { broker, catalog } of this.#survey.old) {
      if (catalog.groups.get(group)?.consumeMessageOrderly === true) return true;
      const [member] = (await this.members(broker, group)).members;
      if (member === undefined) continue;
      return /"PROP_CONSUMEORDERLY":"?true/.test(await this.#runningInfo(broker, group, member));
    }
    return false;
  }

  /** The queues of a topic on one side that consumers read. */
  queues(side: Side, topic: string): Promise<QueueRange[]> {
    const { old, fresh } = this.#survey;
    if (side === 'new')
      return Promise.resolve(
        fresh.flatMap(({ broker, topics }) =>
          (topics.get(topic)?.queues ?? []).map((queue) => ({ side, broker, ...queue })),
        ),
      );
    return this.#once(`queues ${topic}`, async () => {
      const ranges = old.map(async ({ broker, catalog }) => {
        const own: QueueRange[] = [];
        for (let queueId = 0; queueId < queuesOf(catalog.topics.get(topic)); queueId++)
          own.push({ side, broker, queueId, ...(await broker.range({ topic, queueId })) });
        return own;
      });
      return (await Promise.all(ranges)).flat();
    });
  }

  /**
   * The backlog of a consumer group at each broker group that has one.
   * @param queues from {@link queues}, also of an earlier survey
   */
  async backlogs(group: string, topic: string, queues: readonly QueueRange[]): Promise<Backlog[]> {
    const { isBroadcasting } = await this.oldMembers(group);
    const counts = new Map<string, number | null>();
    for (const queue of queues.filter(({ minOffset, maxOffset }) => minOffset < maxOffset)) {
      const offset = await (isBroadcasting
        ? this.#slowestMember(group, topic, queue)
        : this.#committed(group, topic, queue));
      const before = counts.get(queue.broker.name);
      if (offset === null || before === null) counts.set(queue.broker.name, null);
      else if (offset < queue.maxOffset)
        counts.set(
          queue.broker.name,
          (before ?? 0) + queue.maxOffset - Math.max(offset, queue.minOffset),
        );
    }
    return Array.from(counts, ([brokerGroup, count]) => ({ group, brokerGroup, count }));
  }

  /** Says what a backlog is, and what to do if it cannot shrink by itself. */
  async describe({ group, brokerGroup, count }: Backlog): Promise<string> {
    if (count === null)
      return `a member of the broadcasting group ${group} does not report its offsets at ${brokerGroup}; when it has caught up, add --except group:${group}`;
    const { members } = await this.oldMembers(group);
    const remedy = ` (it is stopped or behind a proxy; if it is abandoned, add --except group:${group})`;
    return `${group} has a backlog of ${count} at ${brokerGroup}${members.length > 0 ? '' : remedy}`;
  }

  /** The connected subscribers of a topic that are not yet ready to read its new queues. */
  async unprepared(topic: string): Promise<string[]> {
    const sentences: string[] = [];
    for (const group of await this.awaited(topic)) {
      const { members, topics, isBroadcasting } = await this.oldMembers(group);
      if (!topics.includes(topic)) continue;
      if (isBroadcasting) sentences.push(...(await this.#unassigned(group, topic)));
      for (const { broker, topics: own } of this.#survey.fresh) {
        if (((own.get(topic)?.topic.permission ?? 0) & READABLE) === 0) continue;
        const ids = (await this.members(broker, group)).members.map(({ clientId }) => clientId);
        const absent = members.find(({ clientId }) => !ids.includes(clientId));
        if (absent !== undefined)
          sentences.push(
            `${absent.clientId} of ${group} has not connected to ${broker.name} ("raftmq doctor" names refused clients)`,
          );
      }
    }
    return sentences;
  }

  /** A broadcasting member starts at the end of a queue, so it must have each one while it is empty. */
  async #unassigned(group: string, topic: string): Promise<string[]> {
    const queues = await this.queues('new', topic);
    return [...(await this.#ownOffsets(group))].flatMap(([clientId, offsets]) => {
      const reportsTopic = [...offsets.keys()].some((key) => key.split('/')[1] === topic);
      return reportsTopic && queues.some((queue) => !offsets.has(offsetKey(topic, queue)))
        ? `${clientId} of ${group} does not read the new queues yet`
        : [];
    });
  }

  async #committed(group: string, topic: string, queue: QueueRange): Promise<number> {
    const { side, broker, queueId } = queue;
    if (side === 'old') return (await broker.committedOffset(group, { topic, queueId })) ?? 0;
    const fresh = this.#survey.fresh.find((one) => one.broker.name === broker.name);
    const reader = fresh?.topics.get(topic)?.readers.find((one) => one.group === group);
    return reader?.offsets.find((one) => one.queueId === queueId)?.offset ?? 0;
  }

  async #slowestMember(group: string, topic: string, queue: QueueRange): Promise<number | null> {
    const members = [...(await this.#ownOffsets(group)).values()];
    const slowest = Math.min(...members.map((own) => own.get(offsetKey(topic, queue)) ?? NaN));
    return Number.isNaN(slowest) ? null : slowest;
  }

  /** The offsets that the members of a broadcasting group store themselves, by client ID. */
  #ownOffsets(group: string): Promise<Map<string, Map<string, number>>> {
    return this.#once(`offsets ${group}`, async () => {
      const byMember = new Map<string, Map<string, number>>();
      for (const { broker } of this.#survey.old)
        for (const member of (await this.members(broker, group)).members)
          byMember.set(member.clientId, offsetsIn(await this.#runningInfo(broker, group, member)));
      return byMember;
    });
  }

  /** @returns '' if the member does not respond */
  #runningInfo(
    broker: RemotingBroker,
    consumerGroup: string,
    { clientId }: Member,
  ): Promise<string> {
    return this.#once(`info ${consumerGroup} ${clientId}`, async () => {
      const fields = { consumerGroup, clientId, jstackEnable: false };
      try {
        return String((await broker.call('GET_CONSUMER_RUNNING_INFO', fields)).body);
      } catch (error) {
        if (isMqError(error) && error.code === 'PRECONDITION_FAILED') return '';
        throw error;
      }
    });
  }

  #once<T>(key: string, read: () => Promise<T>): Promise<T> {
    if (!this.#responses.has(key)) this.#responses.set(key, read());
    return this.#responses.get(key) as Promise<T>;
  }
}

function offsetKey(topic: string, { broker, queueId }: QueueRange): string {
  return `${broker.name}/${topic}/${queueId}`;
}

/**
 * The offsets in a consumer's running information, by `brokerName/topic/queueId`. It is not valid
 * JSON, because the keys of its `mqTable` are objects, with or without quotes.
 */
export function offsetsIn(runningInfo: string): Map<string, number> {
  const offsets = new Map<string, number>();
  const entries = runningInfo.replaceAll('\\"', '"').matchAll(/\{([^{}]*)\}"?:\{([^{}]*)\}/g);
  for (const [, key, value] of entries) {
    const field = (name: string, text = key!): string | undefined =>
      new RegExp(`"${name}":"?([^",]*)`).exec(text)?.[1];
    const offset = Number(field('commitOffset', value));
    if (Number.isSafeInteger(offset))
      offsets.set(`${field('brokerName')}/${field('topic')}/${field('queueId')}`, offset);
  }
  return offsets;
}
