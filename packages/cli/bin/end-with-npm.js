'use strict';
const { readFileSync } = require('node:fs');

const POLL_INTERVAL_MS = 250;

/**
 * Sends SIGTERM to this process when the npm or npx that started it exits. They forward signals
 * only to a shell, which dies and would leave a cluster running and holding its ports.
 */
function endWithNpm() {
  const before = starters();
  const timer = setInterval(() => {
    if (starters() === before) return;
    clearInterval(timer);
    process.kill(process.pid, 'SIGTERM');
  }, POLL_INTERVAL_MS);
  timer.unref();
}

/**
 * Returns the parent's process ID, and the grandparent's if the parent is a shell. On Linux a shell
 * may remain between npm and this process; elsewhere npm is the parent.
 */
function starters() {
  const parent = process.ppid;
  let status = '';
  try {
    status = readFileSync(`/proc/${parent}/stat`, 'latin1');
  } catch {
    // Not Linux, or the parent just exited, which the next check detects.
  }
  const [, name = '', above = ''] = /\((.*)\) \S (\d+)/s.exec(status) ?? [];
  return name.endsWith('sh') ? `${parent} ${above}` : `${parent}`;
}

module.exports = { endWithNpm };
