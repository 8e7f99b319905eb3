import { gzipSync } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { decompress } from './message-encoding.js';

test('one message is decompressed at a time, and unwanted messages are skipped', async () => {
  const events: string[] = [];
  const decompressOne = (name: string, wanted: boolean): Promise<void> =>
    new Promise((resolve) =>
      decompress({
        encoding: 'gzip',
        bytes: gzipSync(name),
        sizeBytesMax: 100,
        isWanted: () => {
          events.push(`turn of ${name}`);
          return wanted;
        },
        done: (decompressed, refusal) => {
          events.push(`${name}: ${decompressed?.toString() ?? refusal}`);
          resolve();
        },
      }),
    );
  await Promise.all([
    decompressOne('a', true),
    decompressOne('b', false),
    decompressOne('c', true),
  ]);
  await decompressOne('d', true);
  expect(events).toEqual(
    ['a: a', 'b: unwanted', 'c: c', 'd: d'].flatMap((end) => [`turn of ${end[0]}`, end]),
  );
});
