/* What the consumer groups of a topic have left to consume, at the brokers of either cluster. */
import { isMqError } from '@raftmq/base';
import { groupOfGroupTopic, READABLE, responseCode, retryTopic } from '@raftmq/protocol';
import { queuesOf } from '../catalog.js';
import { type RemotingBroker } from '../remoting-broker.js';
import { type Clusters, type OldBroker, type Survey, union } from './clusters.js';
import { decodeResponse, type Member, type QueueOffsets } from '../responses.js';
import { isAccepted } from './producers.js';
import { type Finding, type QueueRange } from './steps/topic.js';

const QUEUES_MAX = 65_536;

/** The members of a consumer group at one broker. Those behind a proxy are not among them. */
export interface Members {
  readonly members: readonly Member[];
  readonly isBroadcasting: boolean;
  readonly topics: readonly string[];
}

/** A queue of an old broker. */
interface OldQueue extends QueueRange {
  /** Of its newest message, in Unix milliseconds on that broker's clock; 0 if unknown. */
  readonly storedAtMs: number;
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
  readonly #clusters: Clusters;
  readonly #survey: Survey;
  readonly #responses = new Map<string, Promise<unknown>>();

  constructor(clusters: Clusters, survey: Survey) {
    this.#clusters = clusters;
    this.#survey = survey;
  }

  /** The consumer groups that have offsets in the topic at an old broker, or subscribe to it there. */
  readers(topic: string): Promise<string[]> {
    return this.#once(`readers ${topic}`, async () => {
      const lists = this.#survey.old.map(async ({ broker, catalog }) => {
        if (!catalog.allTopics.has(topic)) return [];
        // The offsets of a deleted group may remain.
        return (await broker.readersOf(topic)).filter((one) => catalog.groups.has(one));
      });
      return union(...(await Promise.all(lists)));
    });
  }

  /** The {@link readers}, and those groups of the old cluster that have no offsets there yet. */
  async groupsOf(topic: string): Promise<string[]> {
    const { fresh } = this.#survey;
    const others = fresh.flatMap(({ topics }) => topics.get(topic)?.readers ?? []);
    const known = (name: string): boolean =>
      this.#survey.old.some(({ catalog }) => catalog.groups.has(name));
    const owner = groupOfGroupTopic(topic) ?? '';
    const own = topic === retryTopic(owner) ? [owner] : [];
    const groups = [...own, ...others.map(({ group }) => group)].filter(known);
    return union(await this.readers(topic), groups);
  }

  /** The {@link groupsOf} a topic that are not excepted. */
  async awaited(topic: string): Promise<string[]> {
    return (await this.groupsOf(topic)).filter((name) => this.#survey.isWanted(name, 'group'));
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

  /**
   * Whether a consumer group is configured for order, or has a member with an orderly listener.
   * @returns `silent` if it has members, and none of them responds
   */
  async orderOf(group: string): Promise<'orderly' | 'concurrent' | 'silent' | 'stopped'> {
    const { old } = this.#survey;
    if (old.some(({ catalog }) => catalog.groups.get(group)?.consumeMessageOrderly === true))
      return 'orderly';
    let result: 'silent' | 'stopped' = 'stopped';
    for (const { broker } of old)
      for (const member of (await this.members(broker, group)).members) {
        const info = await this.#runningInfo(broker, group, member);
        if (info !== '')
          return /"PROP_CONSUMEORDERLY":"?true/.test(info) ? 'orderly' : 'concurrent';
        result = 'silent';
      }
    return result;
  }

  /** The queues that a topic declares on one side. */
  async queues(side: Side, topic: string): Promise<QueueRange[]> {
    if (side === 'old') return this.#oldQueues(topic);
    return this.#survey.fresh.flatMap(({ broker: { name: brokerGroup }, topics }) =>
      (topics.get(topic)?.queues ?? []).map((queue) => ({ brokerGroup, ...queue })),
    );
  }

  /** The {@link queues}, and those that an old broker has kept since their number was reduced. */
  async allQueues(side: Side, topic: string): Promise<QueueRange[]> {
    const queues = [...(await this.queues(side, topic))];
    for (const { broker, catalog } of side === 'old' ? this.#survey.old : []) {
      if (!catalog.allTopics.has(topic)) continue;
      const offsets = await this.#offsets(broker);
      const read = (await this.readers(topic)).flatMap((group) =>
        Object.keys(offsets[`${topic}@${group}`] ?? {}),
      );
      const lastRead = Math.max(-1, ...read.map(Number));
      for (let queueId = queuesOf(catalog.allTopics.get(topic)); queueId < QUEUES_MAX; queueId++) {
        const maxOffset = await broker.offset('GET_MAX_OFFSET', { topic, queueId });
        if (maxOffset === 0 && queueId >= lastRead) break;
        const minOffset = await broker.offset('GET_MIN_OFFSET', { topic, queueId });
        queues.push({ brokerGroup: broker.name, queueId, minOffset, maxOffset });
      }
    }
    return queues;
  }

  /** The newest message of each old queue, if it was stored after a time in Unix milliseconds. */
  async newestSince(topic: string, sinceMs: number): Promise<QueueRange[]> {
    return (await this.#oldQueues(topic)).flatMap((queue) =>
      queue.storedAtMs > sinceMs ? { ...queue, minOffset: queue.maxOffset - 1 } : [],
    );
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
      const before = counts.get(queue.brokerGroup);
      if (offset === null || before === null) counts.set(queue.brokerGroup, null);
      else if (offset < queue.maxOffset)
        counts.set(
          queue.brokerGroup,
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

  /** The connected consumers of a topic that have not shown that they read its new queues. */
  async unprepared(topic: string): Promise<Finding[]> {
    const survey = this.#survey;
    const described = await this.#clusters.admin.copies.describe({ topic, withPullers: true });
    const found: Finding[] = [];
    for (const group of await this.awaited(topic)) {
      const { members: all, topics, isBroadcasting } = await this.oldMembers(group);
      // A consumer that names its queues declares no subscription.
      if (!topics.includes(topic) && topics.some((one) => one !== retryTopic(group))) continue;
      const members = all.filter(({ clientId }) => !isAccepted(survey, clientId, group));
      const add = ({ clientId: name }: Member, text: string): void =>
        void found.push({
          name,
          text: `consumer ${name} of ${group} ${text}, or add --accept client:${name}`,
        });
      for (const { broker } of survey.fresh) {
        const own = described.find(({ brokerGroup }) => brokerGroup === broker.name)?.topics[0];
        if (own !== undefined && (own.topic.permission & READABLE) === 0) continue;
        const pullers = own?.pullers.filter((one) => one.group === group) ?? [];
        const readsAll = (clientId: string | null): boolean =>
          own?.queues.every(({ queueId }) =>
            pullers.some(
              (one) =>
                (clientId ?? one.clientId) === one.clientId && one.queueIds.includes(queueId),
            ),
          ) === true;
        const ids = (await this.members(broker, group)).members.map(({ clientId }) => clientId);
        const absent = members.filter(({ clientId }) => !ids.includes(clientId));
        // A broadcasting member starts at the end of a queue, so it must have each one while it is empty.
        const behind = members.filter(
          ({ clientId }) => !readsAll(isBroadcasting ? clientId : null),
        );
        if (!topics.includes(topic))
          for (const member of behind)
            add(
              member,
              `does not read the queues at ${broker.name}, and chooses its queues itself; restart it now, or let it discover new queues`,
            );
        else if (absent.length > 0)
          for (const member of absent)
            add(
              member,
              `has not connected to ${broker.name}; check its network and "raftmq doctor"`,
            );
        // An accepted member's share of the queues is not read.
        else if (isBroadcasting || members.length === all.length)
          for (const member of behind.slice(0, isBroadcasting ? undefined : 1))
            add(
              member,
              `does not read all queues at ${broker.name}; check how the group allocates them`,
            );
      }
    }
    return found;
  }

  /** Commits the first offset of the new queues, so that no client chooses a later one. */
  async openOffsets(topic: string): Promise<void> {
    for (const consumerGroup of await this.readers(topic)) {
      if ((await this.oldMembers(consumerGroup)).isBroadcasting) continue;
      for (const { broker, topics } of this.#survey.fresh) {
        const { generation = '', queues = [], readers = [] } = topics.get(topic) ?? {};
        const known = readers.find(({ group }) => group === consumerGroup)?.offsets ?? [];
        const offsets = queues
          .filter(({ queueId }) => known.every((one) => one.queueId !== queueId))
          .map(({ queueId }) => ({ queueId, offset: 0 }));
        if (offsets.length === 0) continue;
        const where = { brokerGroup: broker.name, consumerGroup, topic, generation };
        await this.#clusters.admin.copies.advanceOffsets({ ...where, offsets });
      }
    }
  }

  #oldQueues(topic: string): Promise<OldQueue[]> {
    const at = async ({ broker, catalog }: OldBroker): Promise<OldQueue[]> => {
      if (!catalog.allTopics.has(topic)) return [];
      const accepted = [responseCode.TOPIC_NOT_EXIST];
      const { body } = await broker.call('GET_TOPIC_STATS_INFO', { topic }, { accepted });
      const rows = new Map(queueTableIn(String(body)).map((row) => [Number(row('queueId')), row]));
      const queues: OldQueue[] = [];
      for (let queueId = 0; queueId < queuesOf(catalog.allTopics.get(topic)); queueId++) {
        const figure = (name: string): number => Number(rows.get(queueId)?.(name));
        const listed = { minOffset: figure('minOffset'), maxOffset: figure('maxOffset') };
        // Release 4 lists only the writable queues.
        const range = Object.values(listed).every(Number.isSafeInteger)
          ? listed
          : await broker.range({ topic, queueId });
        queues.push({
          brokerGroup: broker.name,
          queueId,
          ...range,
          storedAtMs: figure('lastUpdateTimestamp') || 0,
        });
      }
      return queues;
    };
    return this.#once(`queues ${topic}`, async () =>
      (await Promise.all(this.#survey.old.map(at))).flat(),
    );
  }

  /** All offsets at an old broker, by `topic@group`. */
  #offsets(broker: RemotingBroker): Promise<Readonly<Record<string, QueueOffsets | undefined>>> {
    return this.#once(
      `table ${broker.name}`,
      async () => (await broker.query('GET_ALL_CONSUMER_OFFSET')).offsetTable,
    );
  }

  async #committed(
    group: string,
    topic: string,
    { brokerGroup, queueId }: QueueRange,
  ): Promise<number> {
    const old = this.#survey.old.find(({ broker }) => broker.name === brokerGroup);
    if (old !== undefined)
      return (await this.#offsets(old.broker))[`${topic}@${group}`]?.[queueId] ?? 0;
    const fresh = this.#survey.fresh.find(({ broker }) => broker.name === brokerGroup);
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

function offsetKey(topic: string, { brokerGroup, queueId }: QueueRange): string {
  return `${brokerGroup}/${topic}/${queueId}`;
}

/**
 * The rows of a table by queue, each as a function from the name of a field in its key or its value.
 * Such a body is not valid JSON, because its keys are objects, with or without quotes.
 */
function queueTableIn(body: string): ((field: string) => string | undefined)[] {
  const entries = body.replaceAll('\\"', '"').matchAll(/\{([^{}]*)\}"?:\{([^{}]*)\}/g);
  return Array.from(entries, ([, key, value]) => {
    const fields = `${key},${value}`.matchAll(/"(\w+)":"?([^",]*)/g);
    const byName = new Map(Array.from(fields, ([, name, text]) => [name!, text!]));
    return (field) => byName.get(field);
  });
}

/** The offsets in a consumer's running information, by `brokerName/topic/queueId`. */
export function offsetsIn(runningInfo: string): Map<string, number> {
  const offsets = new Map<string, number>();
  for (const row of queueTableIn(runningInfo)) {
    const offset = Number(row('commitOffset'));
    if (Number.isSafeInteger(offset))
      offsets.set(`${row('brokerName')}/${row('topic')}/${row('queueId')}`, offset);
  }
  return offsets;
}
