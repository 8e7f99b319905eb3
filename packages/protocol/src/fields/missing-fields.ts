/** A request without one field, which RocketMQ serves and RaftMQ treats differently. */
interface MissingField {
  /** The names that test/conformance/request-variants gives the request and the field. */
  readonly request: string;
  readonly field: string;
  readonly rocketMq: string;
  /** What RaftMQ does instead, and the guarantee that requires it. */
  readonly raftMq: string;
}

const SUBSCRIPTION = 'body.consumerDataSet.subscriptionDataSet';
const NO_SKIPPING = 'A consumer gets every message that matches its filter.';
const EXCLUSIVE_LOCKS = 'A granted lock excludes every other client.';

/** test/smoke/request-variants.test.ts checks that these are exactly the differences. */
export const MISSING_FIELDS: readonly MissingField[] = [
  {
    request: 'batch',
    field: 'm',
    rocketMq: 'Delivers the encoded batch as one message.',
    raftMq: 'Delivers its messages. A consumer gets the body, the tag and the keys that were sent.',
  },
  {
    request: 'heartbeat',
    field: `${SUBSCRIPTION}.codeSet`,
    rocketMq: 'Skips every message.',
    raftMq: `Filters by \`subString\`. ${NO_SKIPPING}`,
  },
  {
    request: 'heartbeat',
    field: `${SUBSCRIPTION}.subString`,
    rocketMq: 'Accepts the member, but delivers nothing.',
    raftMq: `Delivers all messages. ${NO_SKIPPING}`,
  },
  {
    request: 'query offset',
    field: 'consumerGroup',
    rocketMq: 'Responds with offset 0.',
    raftMq: 'Refuses it. A consumer continues at the offset that its group has committed.',
  },
  {
    request: 'lock',
    field: 'body.mqSet.brokerName',
    rocketMq: 'Grants a lock that does not exclude clients that name the broker.',
    raftMq: `Locks the queue of this broker group. ${EXCLUSIVE_LOCKS}`,
  },
  {
    request: 'lock',
    field: 'body.mqSet.topic',
    rocketMq: 'Grants a lock that covers no queue.',
    raftMq: `Refuses it. ${EXCLUSIVE_LOCKS}`,
  },
];
