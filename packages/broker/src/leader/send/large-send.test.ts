import { expect, test } from '@jest/globals';
import { Slicer } from '@raftmq/base';
import { messageType, protocolLimits, largeMessageLimits } from '@raftmq/protocol';
import { READ_WRITE } from '../../messaging.js';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

const TOPIC = { name: 'T', type: 'NORMAL', queues: 1, permission: READ_WRITE } as const;
const messages = Array.from({ length: 100 }, (_, i) => testMessage(`m${i}`));

/** Starts a large send, and runs `meanwhile` after its first slice. */
async function sendAround(meanwhile: (fixture: ServiceFixture) => unknown) {
  const fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic(TOPIC);
  let nowMs = 0;
  const timers: (() => void)[] = [];
  const slicer = new Slicer({
    monotonicMs: () => nowMs++,
    setTimer(_, fire) {
      timers.push(fire);
      return () => undefined;
    },
  });
  const code = codeOf(fixture.service.sends.send('T', messages, 'large', slicer));
  await meanwhile(fixture);
  for (await settle(); timers.length > 0; await settle()) timers.shift()!();
  return { fixture, code: await code, storedCount: fixture.consumeQueues.maxOffset('T', 0) };
}

test('another client is served while a large send is prepared', async () => {
  const { fixture, code, storedCount } = await sendAround((one) => one.send('small'));
  expect([code, storedCount]).toEqual(['OK', 101]);
  const received = await fixture.receive({ batchSize: 3 });
  expect(received.map(({ body }) => body)).toEqual(['small', 'm0', 'm1']);
});

test('a large send stores nothing after a change of the term', async () => {
  const outcome = await sendAround(({ state }) =>
    state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true }),
  );
  expect([outcome.code, outcome.storedCount]).toEqual(['HA_NOT_AVAILABLE', 0]);
});

test('a large send stores nothing in a topic that was recreated meanwhile', async () => {
  const outcome = await sendAround(async ({ service }) => {
    await service.metadata.deleteTopic('T');
    await service.metadata.putTopic(TOPIC);
  });
  expect([outcome.code, outcome.storedCount]).toEqual(['TOPIC_NOT_FOUND', 0]);
});

test.each(['DELAY', 'TRANSACTION'] as const)(
  'a call with too many or too large %s messages stores nothing',
  async (type) => {
    const { service, state } = await ServiceFixture.start();
    await service.metadata.putTopic({ ...TOPIC, type });
    const send = (length: number, bodyBytes: number): Promise<string> => {
      const fields = {
        messageType: messageType[type],
        delayMs: 1_000,
        body: Buffer.alloc(bodyBytes),
      };
      return codeOf(
        service.sends.send(
          'T',
          Array.from({ length }, (_, i) => ({ ...testMessage(`m${i}`), ...fields })),
        ),
      );
    };
    expect(await send(protocolLimits.pendingMessagesPerSendMax + 1, 1)).toBe('PAYLOAD_TOO_LARGE');
    expect(await send(2, protocolLimits.pendingSendSizeBytesMax / 2)).toBe('PAYLOAD_TOO_LARGE');
    expect(state.tables.timers.pending + state.tables.halves.openCount).toBe(0);
    expect(await send(1, largeMessageLimits.bodyBytesMax)).toBe('OK');
  },
);
