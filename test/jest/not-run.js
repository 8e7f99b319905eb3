/*
 * The tests of `npm test` that do not run on Windows or macOS. They are counted as not run; any other
 * skipped test is a failure. Keep the lists short: make a test portable if you can.
 *
 * An entry is the end of a file's path, a part of the test's name, and the reason.
 */
const { sep } = require('node:path');

const NEEDS_LINUX = [
  ['os/directory-lock.test.ts', 'through the socket file', 'only Linux locks with sockets'],
  ['os/directory-lock.test.ts', 'that is not a socket', 'only Linux locks with sockets'],
];

/** These run on macOS too. */
const NEEDS_UNIX = [];

/** These are expected to pass on Windows. */
const FAULTS_OF_WINE = [];

const excluded = [
  ['needs Linux', NEEDS_LINUX, process.platform !== 'linux'],
  ['needs Linux or macOS', NEEDS_UNIX, process.platform === 'win32'],
  ['fault of Wine', FAULTS_OF_WINE, process.env.WINECONFIGDIR !== undefined],
].flatMap(([kind, entries, applies]) => (applies ? entries.map((one) => [kind, ...one]) : []));

exports.ALL_ENTRIES = [...NEEDS_LINUX, ...NEEDS_UNIX, ...FAULTS_OF_WINE];

/** Why a test does not run on this system; null if it runs. */
exports.reasonNotToRun = (testPath, fullName) => {
  const path = testPath.replaceAll(sep, '/');
  const entry = excluded.find(([, file, name]) => path.endsWith(file) && fullName.includes(name));
  return entry === undefined ? null : `${entry[0]}: ${entry[3]}`;
};
