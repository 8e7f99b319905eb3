import { MqError } from '@raftmq/base';
import { filterType } from '@raftmq/protocol';
import { type Subscription } from '../settings.js';

/** A message filter: a tag expression (`*`, `TagA`, `TagA || TagB`) or an SQL92 condition. */
export type FilterInput = string | { readonly sql: string };

/** The filter for each subscribed topic, such as `{ orders: '*' }`. */
export type SubscriptionsInput = Readonly<Record<string, FilterInput>>;

/** @throws MqError ILLEGAL_TOPIC for an empty name */
export function compileSubscription(topic: string, filter: FilterInput): Subscription {
  if (topic === '') throw new MqError('ILLEGAL_TOPIC', 'the topic of a subscription is empty');
  return typeof filter === 'string'
    ? { topic, filterType: filterType.TAG, expression: filter === '' ? '*' : filter }
    : { topic, filterType: filterType.SQL, expression: filter.sql };
}
