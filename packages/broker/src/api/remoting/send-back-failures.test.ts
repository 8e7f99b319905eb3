import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import { FakeClock } from '../../testing/api-fixture.js';
import { type Call, type RemotingServices } from './call.js';
import { holdFailedSendBack } from './retries.js';

test('only the Go client gets the refusal of a send-back after its timeout', async () => {
  const clock = new FakeClock();
  const { signal } = new AbortController();
  const responded: string[] = [];
  for (const language of ['GO', 'JAVA'])
    void holdFailedSendBack(
      { clock } as unknown as RemotingServices,
      { request: { language }, signal } as unknown as Call,
      { code: responseCode.SYSTEM_BUSY },
    ).then(() => responded.push(language));
  await clock.advance(3_500);
  expect(responded).toEqual(['JAVA']);
  await clock.advance(1_000);
  expect(responded).toEqual(['JAVA', 'GO']);
});
