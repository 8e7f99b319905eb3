#!/usr/bin/env node
'use strict';
// The `raftmq` command. Servers and the simulator are started by path, so that the tools never load them; everything
// else is packages/cli. Plain JavaScript, because it has to run, and explain itself, before anything is built.
const { existsSync } = require('node:fs');
const { resolve } = require('node:path');
const { endWithNpm } = require('./end-with-npm.js');

const PROGRAMS = new Set(['namesrv', 'broker', 'sim', 'chaos']);

const [first = '', ...rest] = process.argv.slice(2);
const isProgram = PROGRAMS.has(first);
const path = resolve(__dirname, `../bundle/${isProgram ? first : 'main'}.js`);

// A node of `raftmq dev` ends with its parent, however the parent ends: the pipe on stdin closes with it.
if (process.env.RAFTMQ_STOP_WITH_PARENT === '1') {
  process.stdin.on('error', () => undefined);
  process.stdin.on('close', () => process.kill(process.pid, 'SIGTERM'));
  process.stdin.resume();
  process.stdin.unref?.();
  // It is meant for this process, not for those that it starts.
  delete process.env.RAFTMQ_STOP_WITH_PARENT;
} else if (/^'?raftmq'?( [^&]*)?$/.test(process.env.npm_lifecycle_script ?? '')) {
  // `npx raftmq …`, or a script of somebody's package.json that is this command, and does not put it into the background.
  endWithNpm();
}

if (!existsSync(path)) {
  process.stderr.write(
    `raftmq: ${path} does not exist; run \`npm run build\` in the checkout first\n`,
  );
  process.exitCode = 1;
} else {
  require(path)
    .main(isProgram ? rest : process.argv.slice(2))
    .then(
      (code) => process.exit(code),
      (error) => {
        process.stderr.write(`raftmq: ${error?.stack ?? error}\n`);
        process.exit(error?.name === 'AssertionFailure' ? 70 : 1);
      },
    );
}
