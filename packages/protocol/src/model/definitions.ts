/*
 * The attributes of topics and consumer groups that operators set, as brokers, the admin API and
 * every kind of copy pass them on.
 *
 * Invariant: a new attribute is declared here once. Each place that must handle it has a table or an
 * object of these types, and so does not compile without it.
 */

import { checked, MqError, shape, type Shape } from '@raftmq/base';
import { TOPIC_QUEUES_MAX } from './limits.js';

/** The retention limits of a topic. */
export interface TopicLimits {
  /**
   * Maximum age of a message in milliseconds. 0 selects the broker's `retentionMs`, and
   * `UNLIMITED_RETENTION_MS` means no limit.
   */
  readonly retentionMs: number;
  /** Maximum size of the topic on each broker group in bytes; 0 means no limit. */
  readonly retentionBytes: number;
}

/** The attributes of a topic that are stored as JSON. A new attribute usually belongs here. */
export interface TopicOptions {
  /** RocketMQ's `order`, which brokers only report. Default: false. */
  readonly order: boolean;
  /** Replaces the setting `liteTopicIdleMs` if it is positive; at most 30 days. Default: -1. */
  readonly liteExpirationMinutes: number;
}

/** The attributes of a topic other than its name, type, queue count and permission. */
export interface TopicAttributes extends TopicLimits, TopicOptions {
  /** RocketMQ's `readQueueNums`: this many queues stay readable. Above `queues`, or 0 for none. */
  readonly minReadQueues: number;
}

/** The attributes of a consumer group that are stored as JSON, under RocketMQ's names. */
export interface GroupOptions {
  /** Brokers only report it, as in RocketMQ. Default: true. */
  readonly consumeFromMinEnable: boolean;
  /** Whether remoting push consumers may broadcast. Default: true. */
  readonly consumeBroadcastEnable: boolean;
  /** The number of queues of the retry topic, from 1 to 1024. Default: 1. */
  readonly retryQueueNums: number;
  /** For follower reads: 0 is the leader, 1 is any follower, and others are preferred node IDs. Default: 1. */
  readonly whichBrokerWhenConsumeSlowly: number;
  /** The only topic whose lite topics the group may subscribe to. Default: '', which allows any. */
  readonly liteBindTopic: string;
  /** The newest subscriber of a lite topic evicts the group's previous one. Default: false. */
  readonly liteExclusive: boolean;
  /** The percentage of receives from a PRIORITY topic that start at the highest priority. Default: 100. */
  readonly priorityFactor: number;
}

interface Attribute<Value> {
  readonly initial: Value;
  readonly shape: Shape<Value>;
}

interface IntegerAttribute extends Attribute<number> {
  readonly min: number;
  readonly max: number;
}

type AttributesOf<Values> = {
  readonly [Name in keyof Values]: Values[Name] extends number
    ? IntegerAttribute
    : Attribute<Values[Name]>;
};

/** Some attributes, as a request has them. */
export type SomeOf<Values> = { readonly [Name in keyof Values]?: Values[Name] | undefined };

const flag = (initial: boolean): Attribute<boolean> => ({ initial, shape: shape.flag });

function integer(initial: number, min: number, max = Number.MAX_SAFE_INTEGER): IntegerAttribute {
  return { initial, min, max, shape: shape.integer(min, max) };
}

/** The default and the valid values of each of some attributes. */
export class AttributeSet<Values extends object> {
  readonly attributes: AttributesOf<Values>;
  readonly names: readonly (keyof Values & string)[];
  readonly defaults: Values;

  constructor(attributes: AttributesOf<Values>) {
    this.attributes = attributes;
    this.names = Object.keys(attributes) as (keyof Values & string)[];
    this.defaults = this.#build((name) => attributes[name].initial);
  }

  /** These attributes of a larger object. Those that it lacks come from `before`. */
  pick(given: SomeOf<Values>, before = this.defaults): Values {
    return this.#build((name) => given[name] ?? before[name]);
  }

  /**
   * Like {@link pick}, for values that are not validated yet.
   * @throws MqError BAD_REQUEST
   */
  checked(given: SomeOf<Values>, before = this.defaults): Values {
    const values = this.pick(given, before);
    for (const name of this.names)
      checked<unknown>(
        values[name],
        this.attributes[name].shape,
        (problem) => new MqError('BAD_REQUEST', `invalid ${name}: ${problem}`),
      );
    return values;
  }

  /** Those of these attributes that a larger object has. */
  given(values: SomeOf<Values>): Partial<Values> {
    const given: Partial<Values> = {};
    for (const name of this.names) if (values[name] !== undefined) given[name] = values[name];
    return given;
  }

  /** Like {@link given}, without those that have their default. */
  changed(values: SomeOf<Values>): Partial<Values> {
    const changed = this.given(values);
    for (const name of this.names) if (changed[name] === this.defaults[name]) delete changed[name];
    return changed;
  }

  /** Whether two objects agree in these attributes. An absent one counts as its default. */
  agree(a: SomeOf<Values>, b: SomeOf<Values>): boolean {
    const { defaults } = this;
    return this.names.every((name) => (a[name] ?? defaults[name]) === (b[name] ?? defaults[name]));
  }

  #build(valueOf: (name: keyof Values) => unknown): Values {
    return Object.fromEntries(this.names.map((name) => [name, valueOf(name)])) as Values;
  }
}

export const topicLimits = new AttributeSet<TopicLimits>({
  retentionMs: integer(0, 0),
  retentionBytes: integer(0, 0),
});

export const topicOptions = new AttributeSet<TopicOptions>({
  order: flag(false),
  liteExpirationMinutes: integer(-1, -1, 30 * 24 * 60),
});

export const topicAttributes = new AttributeSet<TopicAttributes>({
  minReadQueues: integer(0, 0, TOPIC_QUEUES_MAX),
  ...topicLimits.attributes,
  ...topicOptions.attributes,
});

export const groupOptions = new AttributeSet<GroupOptions>({
  consumeFromMinEnable: flag(true),
  consumeBroadcastEnable: flag(true),
  retryQueueNums: integer(1, 1, TOPIC_QUEUES_MAX),
  whichBrokerWhenConsumeSlowly: integer(1, 0, 1_024),
  liteBindTopic: { initial: '', shape: shape.text },
  liteExclusive: flag(false),
  priorityFactor: integer(100, 0, 100),
});

/** The attributes of a consumer group's consume mode in one topic. */
export const modeOptions = new AttributeSet<{
  /** The number of other members whose queues a member also pops from; 0 = all. */
  readonly popShareQueueNum: number;
}>({ popShareQueueNum: integer(0, 0) });
