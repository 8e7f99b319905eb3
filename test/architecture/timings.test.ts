import { expect, test } from '@jest/globals';
import { sources } from './sources.js';

const BROKER = 'packages/broker/src';
const TIMINGS = `${BROKER}/leader/consumers/timings.ts`;
const TRACKING_FILES = [
  'leader/(consumers|subscriptions|offsets)/[\\w-]+',
  'leader/common/consumer-outcomes',
  'leader/lite/lite-service',
  'leader/receive/(consumer-calls|filter-skip-tracker|lease-renewer|older-queues|puller|queue-division)',
  'cluster/clients/(client-owners|client-registry|grpc-clients|remoting-clients)',
  'cluster/peers/(filter-reports|lost-clients|member-\\w+|orderly-locks|producer-finder|remoting-\\w+)',
  'api/remoting/(clients|pull|running-info|start-position)',
  'api/common/reset-notifier',
];
const TRACKING = new RegExp(`^${BROKER}/(${TRACKING_FILES.join('|')})\\.ts$`);
/** A constant, or a number that is used as a time without a name. */
const TIME =
  /\bconst \w+_MS(_MAX)? =|\b(setTimer\(|LogRateLimiter\(|(sleep|within)\(clock, |\w+Ms: |\w+Ms [+-] )[1-9][\d_]+/g;

test('the code that tracks consumers has at most 20 time constants, in one file', () => {
  const constants = sources
    .filter(({ path }) => TRACKING.test(path))
    .flatMap(({ path, text }) => Array.from(text.matchAll(TIME), ([time]) => ({ path, time })));
  expect(constants.filter(({ path }) => path !== TIMINGS)).toEqual([]);
  expect(constants.length).toBeLessThanOrEqual(20);
});
