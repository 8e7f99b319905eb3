/* The stored outcomes of the request variants must be those that Apache RocketMQ has now. */
import { readFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { OUTCOMES_FILE } from '../conformance/request-variants/outcomes.js';
import { record } from '../conformance/request-variants/record.js';
import { describeWith } from '../with-tools.js';

describeWith(
  'jdk',
  'maven',
  'namespaces',
)('Apache RocketMQ 4.9 and 5.5', () => {
  test(
    'have the stored outcome for each variant of a request',
    async () => {
      expect(await record()).toBe(readFileSync(OUTCOMES_FILE, 'utf8'));
    },
    SUITE_TIMEOUT_MS,
  );
});
