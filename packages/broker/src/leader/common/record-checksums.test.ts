import { expect, test } from '@jest/globals';
import { areSealedMessages, prepareStoredMessage } from '@raftmq/protocol';
import { type SealContext } from '@raftmq/raft';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { NextOffsets, RecordsProposal } from './proposals.js';

test('a proposed message has a record checksum', async () => {
  const { state, service } = await ServiceFixture.start();
  const records = [{ message: prepareStoredMessage(testMessage('a'), 'T'), queueId: 0 }];
  const ignore = (): void => undefined;
  const proposal = new RecordsProposal(records, new NextOffsets(state.tables), ignore, ignore);
  const frame = Buffer.alloc(proposal.sizeBytes);
  proposal.write(frame, 0, { index: 9, position: 500, storeTimestampMs: 1 } as SealContext);
  expect(areSealedMessages(frame, 500)).toBe(true);
  service.stop();
});
