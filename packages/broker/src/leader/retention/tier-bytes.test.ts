import { expect, jest, test } from '@jest/globals';
import { settle } from '../../testing/single-node.js';
import { TierBytes } from './tier-bytes.js';

test('a failed measurement is logged', async () => {
  const warn = jest.fn();
  const tiers = new TierBytes({
    tables: { topics: new Map() },
    meter: {
      measure: () => {
        throw new Error('unreadable');
      },
    },
    isLeader: () => true,
    clock: { monotonicMs: () => 0 },
    logger: { warn },
  } as never);
  await tiers.metrics('broker-a')[0]!.read();
  await settle();
  expect(warn).toHaveBeenCalledTimes(1);
});

function start(fileCount: number, logBytes = 0) {
  const world = { isLeader: false, measured: 0 };
  const tiers = new TierBytes({
    tables: { archive: { catalog: { files: { length: fileCount } } } },
    meter: {
      *measure() {
        yield void world.measured++;
        return [{ sizeBytes: 700, logBytes }];
      },
    },
    isLeader: () => world.isLeader,
    clock: { monotonicMs: () => 0 },
  } as never);
  return { world, tiers };
}

test('only a topic in a large archive gets its size from the totals of the files', async () => {
  const sizes = [start(33), start(32), start(33, 700)].map(({ tiers }) =>
    tiers.archivedSizeOf({} as never),
  );
  expect(await Promise.all(sizes)).toEqual([700, null, null]);
});

test('a new leader reads the totals of the archive once, without a request', () => {
  const { world, tiers } = start(100);
  const counts = [false, true, true, false, true].map((isLeader) => {
    world.isLeader = isLeader;
    tiers.prepare();
    return world.measured;
  });
  expect(counts).toEqual([0, 1, 1, 1, 2]);
});
