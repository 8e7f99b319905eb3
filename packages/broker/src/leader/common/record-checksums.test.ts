import { expect, test } from '@jest/globals';
import { areSealedMessages, prepareStoredMessage } from '@raftmq/protocol';
import { type SealContext } from '@raftmq/raft';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { NextOffsets, RecordsProposal } from './proposals.js';

test.each([
  [2, false],
  [3, true],
])('at format %d, a message has a record checksum: %s', async (initialFormatVersion, isSealed) => {
  const { state, service } = await ServiceFixture.start({ initialFormatVersion });
  const records = [{ message: prepareStoredMessage(testMessage('a'), 'T'), queueId: 0 }];
  const ignore = (): void => undefined;
  const proposal = new RecordsProposal(records, new NextOffsets(state.tables), ignore, ignore);
  const frame = Buffer.alloc(proposal.sizeBytes);
  proposal.write(frame, 0, { index: 9, position: 500, storeTimestampMs: 1 } as SealContext);
  expect(areSealedMessages(frame, 500)).toBe(isSealed);
  service.stop();
});
