/*
 * The tests of `npm test` that do not run on Windows or macOS. They are counted as not run; any other
 * skipped test is a failure. Keep the list short: make a test portable if you can.
 */
const fs = require('node:fs');
const { tmpdir } = require('node:os');
const { join, sep } = require('node:path');

const isWindows = process.platform === 'win32';
const isWine = isWindows && process.env.WINECONFIGDIR !== undefined;

/** Each test is named by the end of its file's path, and a part of its full name. */
const EXCLUSIONS = [
  {
    reason: 'needs Linux, which locks with sockets',
    applies: () => process.platform !== 'linux',
    tests: [
      ['os/directory-lock.test.ts', 'through the socket file'],
      ['os/directory-lock.test.ts', 'that is not a socket'],
    ],
  },
  {
    reason: 'needs Linux, which reports the limit of open files',
    applies: () => process.platform !== 'linux',
    tests: [['server/open-files.test.ts', 'the limit on open files']],
  },
  {
    reason: 'needs Linux, where a child process can set SO_LINGER',
    applies: () => process.platform !== 'linux',
    tests: [['server/connection-resets.test.ts', 'waited in its backlog']],
  },
  {
    reason: 'needs the file modes of Linux or macOS',
    applies: () => isWindows,
    tests: [
      ['disk/node-disk.test.ts', 'only their owner can read'],
      ['cli/src/contexts.test.ts', 'only its owner can read'],
      ['server/server.test.ts', 'only its owner can read'],
    ],
  },
  {
    reason: 'needs the symbolic links of Linux or macOS, as a Kubernetes Secret uses them',
    applies: () => isWindows,
    tests: [['server/tls-policy.test.ts', 'through symlink swaps']],
  },
  {
    reason: 'needs Linux or macOS, where a shell script can stand in for Java',
    applies: () => isWindows,
    tests: [['cli/src/java-tools.test.ts', 'Java gets the arguments unchanged']],
  },
  {
    reason: 'needs Linux or macOS, where RocksDB shares its open LOG file',
    applies: () => isWindows,
    tests: [['kv/rocksdb-engine.test.ts', 'current diagnostic log']],
  },
  {
    reason: 'fault of Wine: a deleted file keeps its name while it is open',
    applies: () => isWindows && deletedFileKeepsName(),
    tests: [
      ['commitlog/repair.test.ts', 'a segment file that is removed while the log is open'],
      ['archive/archive-store.test.ts', 'remembers a damaged'],
      ['archive/archive-store.test.ts', 'an open data part has disappeared'],
      ['backup/archived-topic.test.ts', 'of which no part is left'],
      ['broker-store/src/verify.test.ts', 'report a deleted file that their caches hide'],
    ],
  },
  {
    reason: 'fault of Wine: a socket write of over 1,024 buffers fails, and node:http2 makes one',
    applies: () => isWine,
    tests: [['server/interop.test.ts', 'large ones, and many at once']],
  },
];

/** Current versions of Windows remove the name at once, so these tests run there. */
function deletedFileKeepsName() {
  const directory = fs.mkdtempSync(join(tmpdir(), 'raftmq-probe-'));
  const fd = fs.openSync(join(directory, 'file'), 'w');
  fs.unlinkSync(join(directory, 'file'));
  const keepsName = fs.readdirSync(directory).length > 0;
  fs.closeSync(fd);
  fs.rmdirSync(directory);
  return keepsName;
}

/** Why a test does not run on this system; null if it runs. */
exports.reasonNotToRun = (testPath, fullName) => {
  const path = testPath.replaceAll(sep, '/');
  const isNamed = ([file, name]) => path.endsWith(file) && fullName.includes(name);
  return EXCLUSIONS.find(({ tests, applies }) => tests.some(isNamed) && applies())?.reason ?? null;
};
