import { expect, test } from '@jest/globals';
import { DAY } from '../../leader/common/statistics-windows.js';
import { Traffic } from './traffic.js';

test('beyond 20,000 rows calls count only for the broker, until others have been idle for a day', () => {
  let nowMs = 1_700_000_000_000;
  const traffic = new Traffic({ wallMs: () => nowMs });
  for (let i = 0; i < 10_000; i++) traffic.countReceived(`topic${i}`, 'group', 1, 1);
  traffic.countSent('late', 1, 1);
  expect([traffic.topic('late'), traffic.unlisted, traffic.sent.messages]).toEqual([
    undefined,
    1,
    1,
  ]);
  nowMs += DAY.spanMs;
  traffic.countReceived('topic0', 'group', 1, 1);
  traffic.countSent('late', 1, 1);
  expect(traffic.topic('late')?.sent.messages).toBe(1);
  expect(traffic.reader('topic0', 'group')?.received.messages).toBe(2);
  expect(traffic.topic('topic1')).toBeUndefined();
});
