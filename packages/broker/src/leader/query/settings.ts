import { bytes, count, subject } from '@raftmq/base';

/** Settings of queries for messages and of message traces. */
export const querySettings = subject('Queries', {
  maxQueryMessages: count({
    default: 64,
    min: 1,
    max: 10_000,
    live: true,
    doc:
      'Maximum messages in the response to a query by id or key. Further matches of a key are ' +
      'returned in the next page.',
  }),
  maxQueryResponseBytes: bytes({
    default: 3 * 1024 * 1024,
    min: 64 * 1024,
    max: 64 * 1024 * 1024,
    live: true,
    doc:
      'Maximum size of the messages in one query response. The rest is left for the next page; ' +
      'at least one message is always returned.',
  }),
  maxTraceScanBytes: bytes({
    default: 64 * 1024 * 1024,
    min: 1024 * 1024,
    max: 16 * 1024 * 1024 * 1024,
    live: true,
    doc:
      'Maximum log bytes that one message trace call reads. A longer trace continues in the ' +
      'next call.',
  }),
  maxQueries: count({
    default: 16,
    min: 1,
    max: 1_000,
    live: true,
    doc:
      'Maximum concurrent message queries and traces. Further calls fail with ' +
      'TOO_MANY_REQUESTS.',
  }),
});
