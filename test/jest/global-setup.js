const { execFileSync } = require('node:child_process');
const { join } = require('node:path');

/** Bundles the programs before tests that start them, and what tests run in threads. */
module.exports = () => {
  // scripts/test.mjs has built them, and another Jest run may be using them.
  if (process.env.RAFTMQ_TEST_BUILT === '1') return;
  execFileSync(process.execPath, [
    join(__dirname, '..', '..', 'scripts', 'bundle.mjs'),
    '--test-workers',
  ]);
};
