'use strict';
const { readFileSync } = require('node:fs');

const POLL_INTERVAL_MS = 250;

/** Starts a graceful shutdown (see `stopSignal`), or exits if the program has nothing to stop. */
function requestStop() {
  if (!process.emit('raftmq:stop')) process.exit(143);
}

/**
 * Stops this process when the npm or npx that started it exits. They forward signals
 * only to a shell, which dies and would leave a cluster running and holding its ports.
 */
function endWithNpm() {
  const before = starters();
  const timer = setInterval(() => {
    if (starters() === before && exists(process.ppid)) return;
    clearInterval(timer);
    requestStop();
  }, POLL_INTERVAL_MS);
  timer.unref();
}

/** On Windows, a process keeps the ID of a parent that has exited. */
function exists(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code !== 'ESRCH';
  }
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

module.exports = { endWithNpm, requestStop };
