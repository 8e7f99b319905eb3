import { expect, test } from '@jest/globals';
import { InFlightMap } from './in-flight-map.js';

test('remaining entries keep their order after many insertions and deletions', () => {
  const map = new InFlightMap<number, string>();
  for (let id = 0; id < 3_000; id++) {
    map.set(id, `call ${id}`);
    if (id % 1_000 !== 0) map.delete(id);
  }
  expect(map.values()).toEqual(['call 0', 'call 1000', 'call 2000']);
  expect([map.size, map.get(1_000), map.get(1_001)]).toEqual([3, 'call 1000', undefined]);
});
