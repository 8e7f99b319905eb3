/* What the processes of the soak test agree on. */

export const CONSUMED_TOPIC = 'orders';
export const CONSUMED_QUEUES = 256;
export const POLLS_PER_CONSUMER = 2;
/** The topic of all sends, and the name of their user. No consumer reads it. */
export const SENT_TOPIC = 'sends';

export interface Plan {
  /** The address of the leader. */
  readonly address: string;
  readonly protocol: 'grpc' | 'remoting';
  readonly consumers: number;
  readonly groups: number;
  /** The time in which all consumers begin to connect. */
  readonly rampMs: number;
  readonly sendsInFlight: number;
}

/** All consumers are one user, so that they must fit into one share. */
export const CONSUMER_USER = 'consumers';

/** The name of a consumer group. */
export const groupOf = (index: number): string => `group-${index}`;
