import { afterEach, expect, jest, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { ReadFailure } from '@raftmq/broker-store';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';

let fixture: ServiceFixture;
afterEach(() => fixture.service.stop());

async function start(fifo: boolean): Promise<void> {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 2 });
}

const damages = {
  log(): void {
    jest.spyOn(fixture.node.log, 'cachedRecord').mockReturnValue(null);
    jest.spyOn(fixture.node.log, 'readRecord').mockRejectedValue(new MqError('LOG_CORRUPTED'));
  },
  ConsumeQueue(): void {
    jest.spyOn(fixture.consumeQueues, 'read').mockImplementation(() => {
      throw new ReadFailure('queues', 'file', 'the file is missing');
    });
  },
};

test.each([
  ['log', false],
  ['log', true],
  ['ConsumeQueue', false],
  ['ConsumeQueue', true],
] as const)(
  'failed reads of the %s skip no message and use up no attempt (FIFO: %s)',
  async (store, fifo) => {
    await start(fifo);
    await fixture.send('a');
    for (const attempt of [1, 2]) {
      damages[store]();
      for (let i = 0; i < 3; i++) expect(await codeOf(fixture.receive())).toBe('LOG_CORRUPTED');
      jest.restoreAllMocks();
      expect(await fixture.receive()).toMatchObject([{ body: 'a', attempt }]);
      await fixture.clock.advance(60_000);
    }
  },
);

test('a failed read for a waiting consumer fails its call, and not the timer that woke it', async () => {
  await start(false);
  await fixture.send('a');
  await fixture.receive({ invisibleMs: 10_000 });
  const waiting = codeOf(fixture.receive({ pollingMs: 30_000 }));
  await fixture.clock.advance(1_000);
  damages.ConsumeQueue();
  await fixture.clock.advance(20_000);
  expect(await waiting).toBe('LOG_CORRUPTED');
});
