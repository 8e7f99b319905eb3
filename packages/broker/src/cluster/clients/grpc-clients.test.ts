import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { type LostMember } from './connected-client.js';
import { GrpcClients, type ClientStream } from './grpc-clients.js';
import { ManualClock } from '../../testing/single-node.js';

const stream: ClientStream = { language: 'JAVA', displace: () => undefined, send: () => true };
let clock: ManualClock;
let registry: GrpcClients;
let lost: LostMember[];
let expired: number;

beforeEach(() => {
  clock = new ManualClock();
  lost = [];
  expired = 0;
  registry = new GrpcClients({
    clock,
    capacity: { take: () => undefined, release: () => void expired++ },
    streamsMax: 2,
    expiryMs: 120_000,
    lost: (member) => void lost.push(member),
  });
});

afterEach(() => registry.close());

test.each([
  ['JAVA', 15_000],
  ['RUST', 35_000],
] as const)(
  'a %s consumer is lost with its last stream, and has time for a heartbeat',
  (language, reconnectMs) => {
    const streams = [
      { ...stream, language },
      { ...stream, language },
    ];
    for (const one of streams) registry.attach('c', one);
    registry.seen('c', { group: 'g' });
    registry.detach('c', streams[0]!);
    expect(lost).toEqual([]);
    registry.detach('c', streams[1]!);
    expect(lost).toEqual([{ clientId: 'c', group: 'g', reconnectMs }]);
  },
);

test('a producer, or a consumer that has terminated, is not lost', () => {
  for (const clientId of ['producer', 'consumer']) registry.attach(clientId, stream);
  registry.seen('consumer', { group: 'g' });
  registry.terminate('consumer');
  for (const clientId of ['producer', 'consumer']) registry.detach(clientId, stream);
  expect(lost).toEqual([]);
});

test('a scan pauses when its time is used up, and continues', async () => {
  for (const clientId of ['a', 'b']) {
    registry.attach(clientId, stream);
    registry.detach(clientId, stream);
  }
  const monotonicMs = clock.monotonicMs.bind(clock);
  clock.monotonicMs = () => {
    if (expired === 1) queueMicrotask(() => (hasPaused ||= expired === 1));
    return monotonicMs() + 10 * expired;
  };
  let hasPaused = false;
  await clock.advance(135_000);
  expect([hasPaused, expired]).toEqual([true, 2]);
});
