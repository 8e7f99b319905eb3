/* The deliveries that message-properties.ts observes. */

/** The kinds of messages, by producer. */
const KINDS = [
  ...['single', 'batch', 'level', 'timer', 'ordered', 'committed', 'checked'].map(
    (kind) => `remoting-${kind}`,
  ),
  ...['single', 'timer', 'ordered', 'committed'].map((kind) => `grpc-${kind}`),
];

/** `simple` is a gRPC consumer. The others use remoting. */
const STAGES = [
  ...['push', 'orderly', 'pop', 'simple'].flatMap((one) => [`${one} first`, `${one} retry`]),
  ...['push', 'orderly', 'simple'].map((group) => `pull dead-letter-of-${group}`),
  'pull copy',
  'simple copy',
];

/** Each is named `<consumer> <stage> <kind>`. */
export const DELIVERIES = STAGES.flatMap((stage) => KINDS.map((kind) => `${stage} ${kind}`));

/** RocketMQ takes the copy of this message for a new transaction, which no producer decides. */
export const ROCKETMQ_DELIVERIES = DELIVERIES.filter(
  (name) => !name.endsWith('copy grpc-committed'),
);

/** What the clients of one system saw. */
export interface Observed {
  /** The message IDs that the producers got, by kind. */
  readonly ids: Record<string, string>;
  /** The fields and properties of each delivery. */
  readonly deliveries: Record<string, Record<string, string>>;
}
