import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ServiceFixture } from '../../testing/service-fixture.js';

/*
 * An SDK that cannot decode one message loses the whole response. A push consumer then retries under the same
 * name, a simple one when its application tells it to.
 */

const MAX_ATTEMPTS = 4;

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
});
afterEach(() => fixture.service.stop());

/** Consumes until nothing comes any more. @returns what was read, in order */
async function consume(callsAgain: boolean, polls = 200): Promise<readonly string[]> {
  const read: string[] = [];
  let name = 0;
  for (let i = 0; i < polls; i++) {
    const messages = await fixture.receive({ attemptId: `attempt-${name}`, autoRenew: callsAgain });
    await fixture.clock.advance(1_000);
    const isReadable = messages.every(({ body }) => body !== 'bad');
    if (isReadable || !callsAgain) name++;
    if (!isReadable) continue;
    for (const { body, handle } of messages) {
      read.push(body);
      await fixture.ack('g', handle);
    }
  }
  return read;
}

async function deadLetters(): Promise<readonly (readonly [string, number])[]> {
  const { letters } = await fixture.service.deadLetterResend.page('g', 0, 10);
  return letters.map(({ messageId, attempts }) => [messageId, attempts] as const);
}

const sent = ['a', 'b', 'bad', 'c', 'd', 'e', 'f', 'g'];
const good = sent.filter((body) => body !== 'bad');

test.each([
  ['a push consumer', false, true],
  ['an ordered push consumer', true, true],
  ['a simple consumer', false, false],
  ['an ordered simple consumer', true, false],
])('%s gets every message but the one that it cannot read', async (_, fifo, callsAgain) => {
  await fixture.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: MAX_ATTEMPTS });
  await fixture.send(...sent);
  const read = await consume(callsAgain);
  if (fifo) expect(read).toEqual(good);
  else expect([...read].sort()).toEqual(good);
  expect(await deadLetters()).toEqual([['id-bad', MAX_ATTEMPTS]]);
});

test('new messages are delivered while an unreadable one waits for its next attempt', async () => {
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 17 });
  await fixture.send(...sent);
  expect([...(await consume(true, 12))].sort()).toEqual(good);
  await fixture.send('h', 'i');
  expect(await consume(true, 12)).toEqual(['h', 'i']);
  expect(await deadLetters()).toEqual([]);
});
