import { expect, test } from '@jest/globals';
import { sources } from './sources.js';

const TIMINGS = 'packages/broker/src/leader/consumers/timings.ts';
const TRACKING =
  /^packages\/broker\/src\/(leader\/(consumers|subscriptions|offsets)\/[\w-]+|leader\/receive\/(consumer-calls|lease-renewer|older-queues|queue-shares)|cluster\/clients\/(client-owners|grpc-clients|remoting-clients)|api\/remoting\/(clients|pull|running-info|start-position)|cluster\/peers\/(filter-reports|lost-clients|member-\w+|orderly-locks|producer-finder|remoting-\w+)|api\/common\/reset-notifier)\.ts$/;

test('the code that tracks consumers has at most 20 time constants, in one file', () => {
  const constants = sources
    .filter(({ path }) => TRACKING.test(path))
    .flatMap(({ path, text }) =>
      Array.from(text.matchAll(/\bconst (\w+_MS(_MAX)?) =/g), ([, name]) => ({ path, name })),
    );
  expect(constants.filter(({ path }) => path !== TIMINGS)).toEqual([]);
  expect(constants.length).toBeLessThanOrEqual(20);
});
