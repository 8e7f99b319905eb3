import { type adminProto } from '@raftmq/rpc';

/** A consumer group that takes a part of the messages of another one. */
export interface Lane {
  /** The consumer group of the canary. */
  readonly name: string;
  /** The consumer group whose messages it shares. */
  readonly group: string;
  /** The SQL92 expression that selects its messages; null if `percent` does. */
  readonly where: string | null;
  /** Its part of the messages, from 1 to 100; null if `where` selects them. */
  readonly percent: number | null;
  /** `opening` until its rule applies at every broker group, and `closing` until it has ended at all. */
  readonly state: 'opening' | 'open' | 'closing' | 'closed';
  /** While it is closing: the messages that are still to be examined. */
  readonly remaining: number;
  /** Why opening or closing waits, or why messages of an open lane do; otherwise null. */
  readonly problem: string | null;
  /** How the subscriptions of the running canary differ from those of the group, in English. */
  readonly differences: readonly string[];
  /** Whether its group is paused, which pauses the lane too. */
  readonly paused: boolean;
}

/** Adds up what the broker groups report about one lane. */
export function mergeLane(parts: readonly adminProto.Lane[]): Lane {
  const isAll = (state: Lane['state']): boolean => parts.every((one) => one.state === state);
  const isEnding = parts.some(({ state }) => state === 'closing' || state === 'closed');
  const [done, pending] = isEnding
    ? (['closed', 'closing'] as const)
    : (['open', 'opening'] as const);
  const { name, group, where, percent } = parts[0]!;
  const isSame = isEnding || parts.every((one) => one.where === where && one.percent === percent);
  return {
    name,
    group,
    where: where || null,
    percent: percent || null,
    state: isAll(done) && isSame ? done : pending,
    remaining: parts.reduce((total, { remaining }) => total + remaining, 0),
    problem: parts.find(({ problem }) => problem !== '')?.problem ?? null,
    differences: [...new Set(parts.flatMap(({ differences }) => differences))],
    paused: parts.some(({ paused }) => paused),
  };
}
