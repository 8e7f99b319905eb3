/** A broker group that is `retiring` is given no more sends; one that has `left` is in no route. */
export type BrokerGroupState = 'active' | 'retiring' | 'left';

/**
 * What keeps a broker group from leaving. `unread`: messages of a topic that no consumer group reads; `old-routes`: classic
 * producers may not have heard of it yet.
 */
export const remainderKinds = [
  'backlog',
  'delayed',
  'transactions',
  'lite-topics',
  'dead-letters',
  'unread',
  'old-routes',
] as const;
export type RemainderKind = (typeof remainderKinds)[number];

export interface TopicReader {
  readonly topic: string;
  /** A consumer group. */
  readonly group: string;
}

/** Topic and consumer group are '' where it is not about one. */
export interface Remainder extends TopicReader {
  readonly kind: RemainderKind;
  /** Messages, lite topics, or seconds. */
  readonly count: number;
}

/** How far a broker group is with joining or retiring. */
export interface MoveProgress {
  readonly brokerGroupState: BrokerGroupState;
  /** Topics whose messages do not yet go where they are to go. */
  readonly topicsMoving: number;
  /** Broker groups that have yet to confirm a move. */
  readonly awaited: readonly string[];
  /** The largest, 100 at most. */
  readonly remains: readonly Remainder[];
}
