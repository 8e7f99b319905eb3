/**
 * A `decommissioning` broker group accepts no new sends; a group that has `left` is in no route.
 * The state is stored as a number, and sent by name.
 */
export type BrokerGroupState = 'active' | 'decommissioning' | 'left';

/**
 * What keeps a broker group from leaving the cluster. `unread`: messages of a topic that no
 * consumer group reads. `old-routes`: remoting producers may still have the old routes.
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

/** One obstacle to leaving. The topic and the consumer group are '' where they do not apply. */
export interface Remainder extends TopicReader {
  readonly kind: RemainderKind;
  /** Messages, lite topics, or seconds. */
  readonly count: number;
}

/** The progress of a broker group that is joining the cluster or being decommissioned. */
export interface MoveProgress {
  readonly brokerGroupState: BrokerGroupState;
  /** Topics whose reassignment is not finished. */
  readonly topicsMoving: number;
  /** Broker groups that have yet to confirm a move. */
  readonly awaited: readonly string[];
  /** The largest obstacles, at most 100. */
  readonly remains: readonly Remainder[];
}
