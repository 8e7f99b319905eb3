/* The release archive, and RocketMQ's quickstart on it. test/jobs repeats it in the usual layouts. */
import { readdirSync } from 'node:fs';
import { basename } from 'node:path';
import { expect, test } from '@jest/globals';
import { runTool } from '../tools.js';
import { testQuickstart, unpack } from './quickstart.js';

const MAX_UNPACKED_KIB = 75_000;

testQuickstart('no Java', 'no configuration', []);
testQuickstart("RocketMQ's jars", 'no configuration', []);

test('the archive has the licenses, and the native libraries of one platform', () => {
  const cwd = unpack();
  const files = readdirSync(cwd, { recursive: true, encoding: 'utf8' });
  expect(files.filter((path) => basename(path).startsWith('rocksdb-native.')).sort()).toEqual(
    ['bundle/adapted-rocksdb', 'node_modules/rocksdb-native'].map(
      (directory) => `${directory}/prebuilds/linux-${process.arch}/rocksdb-native.node`,
    ),
  );
  expect(parseInt(runTool('du', ['-sk', cwd]))).toBeLessThan(MAX_UNPACKED_KIB);
  expect(files).toEqual(
    expect.arrayContaining([
      ...[
        'LICENSE',
        'NOTICE',
        'bundle/THIRD-PARTY-NOTICES.txt',
        'node_modules/rocksdb-native/LICENSE',
      ],
      ...['conf/broker.conf', 'bundle/archive-worker.js', 'bundle/aws-client.js'],
    ]),
  );
  // A broker starts without these two, so the quickstart would not notice their absence.
  runTool(process.execPath, ['-e', "require('@node-rs/crc32'); require('lz4-napi')"], { cwd });
});
