/* The release archives for Windows and macOS. The first runs under Wine; the second is only inspected. */
import { expect, test } from '@jest/globals';
import { compiled } from '../checkout.js';
import { runNode, temporaryDirectory } from '../harness/index.js';
import { say } from '../say.js';
import { runTool } from '../tools.js';
import { windowsNode, WINE_TOOLS } from '../wine/wine.js';
import { describeWith } from '../with-tools.js';
import { buildArchive } from './systems/installations.js';

/** Wine needs the real user ID. All programs end with the PID namespace. */
const NAMESPACES = '--map-current-user --keep-caps --net --pid --mount-proc --kill-child';

describeWith(
  ...WINE_TOOLS,
  'namespaces',
  'unzip',
)('under Wine', () => {
  test.each(['20', '22'])(
    "Node.js %s runs RocketMQ's tutorial, and loses no message when the leader is killed",
    (version) => {
      // The namespace has no network for the download.
      windowsNode(version);
      const archive = buildArchive(temporaryDirectory(), 'windows-x64');
      const program = [process.execPath, compiled('wine/developer-day.ts'), archive, version];
      const shell = ['sh', '-c', 'ip link set lo up && "$@"', 'sh'];
      const output = runTool('unshare', [...NAMESPACES.split(' '), ...shell, ...program]);
      say(output);
      expect(output).toContain('after a kill of the leader');
    },
    1_200_000,
  );

  test('`npm run wine` prints the output of a command, and exits with its code', async () => {
    const command = ['node', '--print', 'process.exitCode=3,process.platform'];
    expect(await runNode([compiled('wine/run.ts'), ...command])).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('win32'),
    });
  });
});

test('the archive for macOS has the three native libraries for arm64, and no others', () => {
  const archive = buildArchive(temporaryDirectory(), 'macos-arm64');
  const libraries = runTool('tar', ['-tzf', archive]).match(/(?<=\/).*\.(node|so|bare)$/gm);
  expect(libraries?.sort()).toEqual([
    'node_modules/@antoniomuso/lz4-napi-darwin-arm64/lz4-napi.darwin-arm64.node',
    'node_modules/@node-rs/crc32-darwin-arm64/crc32.darwin-arm64.node',
    'node_modules/rocksdb-native/prebuilds/darwin-arm64/rocksdb-native.node',
  ]);
});
