/* RaftMQ serves the variants of a remoting request that Apache RocketMQ serves, with the same meaning. */
import { beforeAll, expect, test } from '@jest/globals';
import { MISSING_FIELDS } from '@raftmq/protocol';
import {
  differencesOf,
  isServed,
  type Difference,
} from '../conformance/request-variants/differences.js';
import {
  FAILED,
  observe,
  readRecorded,
  type Outcomes,
} from '../conformance/request-variants/outcomes.js';
import { REQUESTS } from '../conformance/request-variants/requests.js';
import { DELAY_LEVELS } from '../conformance/request-variants/trial.js';
import { startCluster } from '../harness/index.js';

const recorded = readRecorded();
let ours: Outcomes;

const explains = (row: (typeof MISSING_FIELDS)[number], { request, variant }: Difference) =>
  row.request === request && [`-${row.field}`, `^${row.field}`].includes(variant);

beforeAll(async () => {
  const settings = { autoCreateTopic: true, messageDelayLevel: DELAY_LEVELS };
  const cluster = await startCluster({ settings });
  const target = { address: cluster.node().remoting, timeoutMs: 30_000, knowsAcknowledged: true };
  ours = await observe(target, Object.keys(REQUESTS));
});

test('the outcomes are recorded for every request, and both releases serve the complete one', () => {
  expect(Object.keys(recorded)).toEqual(Object.keys(REQUESTS));
  const complete = Object.values(recorded).flatMap((one) => Object.values(one['complete']!));
  expect(complete.filter((outcome) => !isServed(outcome))).toEqual([]);
});

test('every variant gets a response, and leaves complete requests working', () => {
  const failed = Object.entries(ours).flatMap(([request, outcomes]) =>
    Object.entries(outcomes)
      .filter(([, outcome]) => outcome.startsWith(FAILED))
      .map((row) => [request, ...row]),
  );
  expect(failed).toEqual([]);
});

test('the field table explains every difference', () => {
  const unexplained = differencesOf(recorded, ours).filter(
    (difference) => !MISSING_FIELDS.some((row) => explains(row, difference)),
  );
  expect(unexplained).toEqual([]);
});

test('every explanation is still needed', () => {
  const differences = differencesOf(recorded, ours);
  const unused = MISSING_FIELDS.filter((row) => !differences.some((one) => explains(row, one)));
  expect(unused).toEqual([]);
});
