/* Runs the state machine of `steps/topic.ts` for the topics of a switch or a rollback. */
import pMap from 'p-map';
import { MqError } from '@raftmq/base';
import { type MigrationOrder } from '@raftmq/protocol';
import { type Changes } from './changes.js';
import { AT_ONCE, type Survey } from './clusters.js';
import { Consumers } from './consumers.js';
import { copyDefinitions } from './definitions.js';
import { type Run, someOf } from './operator.js';
import { Producers } from './producers.js';
import {
  type Finding,
  type Goal,
  type Memory,
  nextStep,
  NO_MEMORY,
  type Observation,
  type Query,
  type Responses,
} from './steps/topic.js';
import { viewOf, withRoutes } from './topic-views.js';

const WAITS_SHOWN = 8;

export interface MoveOptions extends Omit<Goal, 'order'> {
  /** The order of each topic to move. */
  readonly orders: ReadonlyMap<string, MigrationOrder>;
}

/** What a step has not achieved. */
export interface MoveProblems {
  /** The topics whose sends are back at the old brokers, because their switch has failed. */
  readonly undone: readonly string[];
  readonly problems: readonly string[];
}

/** What all topics share in one round. */
interface Round {
  readonly survey: Survey;
  readonly fromMs: number;
  readonly consumers: Consumers;
  readonly producers: Producers;
}

export class Move {
  readonly #run: Run;
  readonly #changes: Changes;
  readonly #options: MoveOptions;
  readonly #pending: Set<string>;
  readonly #memories = new Map<string, Memory>();
  /** The producers that have been named as possible senders. */
  readonly #named = new Set<string>();
  /** Changes of ordered topics run one at a time, so that each takes as little time as possible. */
  #lastOrderedChange: Promise<unknown> = Promise.resolve();

  constructor(run: Run, changes: Changes, options: MoveOptions) {
    this.#run = run;
    this.#changes = changes;
    this.#options = options;
    this.#pending = new Set(options.orders.keys());
  }

  /** Resolves when every topic has arrived, or its switch has been undone. */
  async complete(): Promise<MoveProblems> {
    await this.#run.until(async () => {
      try {
        const waits = await this.#round();
        return this.#pending.size === 0 ? null : waitLines(waits);
      } catch (error) {
        // The routes may have been different meanwhile.
        for (const [topic, memory] of this.#memories)
          this.#memories.set(topic, { ...memory, routedSinceMs: null });
        throw error;
      }
    });
    const memories = [...this.#memories].sort(([a], [b]) => (a < b ? -1 : 1));
    return {
      undone: memories.flatMap(([topic, { isUndoing }]) => (isUndoing ? topic : [])),
      problems: memories.flatMap(([topic, { problems }]) =>
        problems.map((problem) => `topic ${topic}: ${problem}`),
      ),
    };
  }

  /** Advances every topic by one step. @returns what each one waits for */
  async #round(): Promise<ReadonlyMap<string, readonly string[]>> {
    const { clusters } = this.#run;
    const fromMs = clusters.clock.monotonicMs();
    const survey = await this.#changes.cluster(await clusters.survey());
    const topics = [...this.#pending];
    // Applications may create consumer groups at any time.
    if (this.#options.direction === 'switch')
      await copyDefinitions(survey, topics, (text) => this.#run.show([text]));
    for (const old of survey.old) {
      const isListed = survey.nameservers.every((one) => one.lists(old.broker.name));
      if (isListed) await this.#changes.register(survey, old);
    }
    const consumers = new Consumers(clusters, survey);
    const producers = new Producers(clusters, survey);
    const waits = new Map<string, readonly string[]>();
    const errors: unknown[] = [];
    const advance = (topic: string): Promise<unknown> =>
      this.#advance({ survey, fromMs, consumers, producers }, topic).then(
        (reasons) => waits.set(topic, reasons),
        (error: unknown) => errors.push(error),
      );
    await pMap(topics, advance, AT_ONCE);
    if (errors.length > 0) throw errors[0];
    return waits;
  }

  async #advance(round: Round, topic: string): Promise<readonly string[]> {
    const { survey, consumers } = round;
    const goal = { ...this.#options, order: this.#options.orders.get(topic)! };
    const seen = await this.#observe(round, topic);
    if (seen.record !== null && seen.fresh.size === 0) {
      if (goal.direction === 'switch' && seen.old.size > 0) return [];
      throw new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted during the migration`);
    }
    // A consumer that finds the queues must already have its offset there.
    if (seen.record?.phase === 'preparing') await consumers.openOffsets(topic);
    for (let responses: Responses = {}; ;) {
      const step = nextStep(goal, seen, this.#memories.get(topic) ?? NO_MEMORY, responses);
      this.#memories.set(topic, step.memory);
      if (step.kind === 'query') {
        responses = { ...responses, [step.query.kind]: await this.#read(round, seen, step.query) };
        continue;
      }
      if (step.kind === 'done') this.#pending.delete(topic);
      if (step.kind !== 'change') return step.kind === 'wait' ? step.reasons : [];
      const change = (): Promise<string | null> => this.#changes.topic(survey, seen, step.changes);
      const refusal = await (goal.order === 'none'
        ? change()
        : (this.#lastOrderedChange = this.#lastOrderedChange.then(change, change)));
      return refusal === null ? [] : [refusal];
    }
  }

  async #observe({ survey, fromMs, consumers }: Round, topic: string): Promise<Observation> {
    return {
      groups: await consumers.awaited(topic),
      oldQueues: await consumers.queues('old', topic),
      newQueues: await consumers.queues('new', topic),
      ...(await withRoutes(survey, viewOf(survey, topic))),
      missingBrokers: survey.missingBrokers,
      unavailable: survey.unavailable,
      fromMs,
      toMs: this.#run.clusters.clock.monotonicMs(),
    };
  }

  async #read(round: Round, seen: Observation, query: Query): Promise<Finding[]> {
    const { consumers, producers } = round;
    const { name: topic, oldQueues } = seen;
    switch (query.kind) {
      case 'unprepared': {
        const found = [
          ...(await consumers.unprepared(topic)),
          ...(await producers.unprepared(topic, oldQueues)),
        ];
        if (found.length === 0) await this.#nameUnseen(producers);
        return found;
      }
      case 'backlogs': {
        const all = query.groups.map((group) => consumers.backlogs(group, topic, query.queues));
        const describe = async (one: Parameters<Consumers['describe']>[0]): Promise<Finding> => ({
          name: one.group,
          text: await consumers.describe(one),
        });
        return Promise.all((await Promise.all(all)).flat().map(describe));
      }
      case 'senders': {
        const later = oldQueues.map((queue) => {
          const { maxOffset = queue.minOffset } =
            query.queues.find(
              (one) => one.brokerGroup === queue.brokerGroup && one.queueId === queue.queueId,
            ) ?? {};
          return { ...queue, minOffset: maxOffset };
        });
        return producers.senders(topic, later);
      }
    }
  }

  /** A broker does not say which topics a producer uses, so one that is idle can only be named. */
  async #nameUnseen(producers: Producers): Promise<void> {
    const names = (await producers.unseen()).flatMap(({ clientId, group, address }) => {
      if (this.#named.has(clientId)) return [];
      this.#named.add(clientId);
      return `${clientId} of ${group} at ${address}`;
    });
    if (names.length > 0)
      this.#run.operator.note(
        `These producers have not connected to RaftMQ, which is expected only if they send to other topics: ${names.join(', ')}`,
      );
  }
}

/** One line for each reason, with the topics that wait for it. */
function waitLines(waits: ReadonlyMap<string, readonly string[]>): string[] {
  const byReason = new Map<string, { reason: string; topics: string[] }>();
  for (const [topic, reasons] of [...waits].sort(([a], [b]) => (a < b ? -1 : 1)))
    for (const reason of reasons) {
      const key = reason.replace(/\(.* left\)$/, '');
      if (!byReason.has(key)) byReason.set(key, { reason, topics: [] });
      byReason.get(key)!.topics.push(topic);
    }
  const lines = Array.from(
    byReason.values(),
    ({ reason, topics }) => `${someOf(topics)}: ${reason}`,
  );
  const more = lines.length - WAITS_SHOWN;
  return more > 0 ? [...lines.slice(0, WAITS_SHOWN), `and ${more} more waits`] : lines;
}
