import { MqError } from '@raftmq/base';
import { type LeaderContext } from '../common/context.js';
import { addCount } from '../common/counts.js';

export interface TopicLimitOptions extends LeaderContext {
  /** The lowest `maxTopics` of the NameServers. */
  readonly nameserverMaxTopics: () => number;
}

/** The rest of the limit is left for operators, and for the topics that the broker itself needs. */
const ON_DEMAND_FRACTION = 0.9;

/**
 * Keeps requests from creating more topics than the NameServers would route. It does not apply to
 * topics that the leader creates to keep a message, or that come from another broker group.
 */
export class TopicLimit {
  readonly #options: TopicLimitOptions;
  /** New topics that have been proposed, with the number of their proposals in flight. */
  readonly #creating = new Map<string, number>();

  constructor(options: TopicLimitOptions) {
    this.#options = options;
  }

  /** The number of topics at which automatic creation stops. */
  get onDemandMax(): number {
    const { settings, nameserverMaxTopics } = this.#options;
    const max = Math.min(settings.maxTopics, nameserverMaxTopics());
    return Math.ceil(max * ON_DEMAND_FRACTION);
  }

  /** Describes the limit if it has stopped automatic creation; otherwise null. */
  get reached(): string | null {
    return this.#refusalReason(true);
  }

  /** @throws MqError TOPIC_NOT_FOUND (on demand) or PRECONDITION_FAILED for one topic too many */
  check(name: string, onDemand: boolean): void {
    if (this.#options.tables.topics.has(name) || this.#creating.has(name)) return;
    const reason = this.#refusalReason(onDemand);
    if (reason === null) return;
    this.#options.probe.topicsRefused++;
    throw new MqError(
      onDemand ? 'TOPIC_NOT_FOUND' : 'PRECONDITION_FAILED',
      `topic ${name} was not created: ${reason}; delete unused topics and consumer groups, or raise the setting`,
    );
  }

  /** Like {@link check}, and then counts the topic while `propose` runs. */
  async admit<T>(name: string, onDemand: boolean, propose: () => Promise<T>): Promise<T> {
    if (this.#options.tables.topics.has(name)) return propose();
    this.check(name, onDemand);
    addCount(this.#creating, name, 1);
    try {
      return await propose();
    } finally {
      addCount(this.#creating, name, -1);
    }
  }

  #refusalReason(onDemand: boolean): string | null {
    const { tables, settings, nameserverMaxTopics } = this.#options;
    const max = Math.min(settings.maxTopics, nameserverMaxTopics());
    const allowed = onDemand ? this.onDemandMax : max;
    const count = tables.topics.size + this.#creating.size;
    if (count < allowed) return null;
    const limit = `maxTopics=${max} of ${max < settings.maxTopics ? 'a NameServer' : 'the broker'}`;
    return `the broker group has ${count} topics, and ${onDemand ? `automatic creation stops at ${allowed} with` : 'the limit is'} ${limit}`;
  }
}
