#!/usr/bin/env node
'use strict';
// The `raftmq` launcher. The servers, the simulator and the chaos test have bundles of their own,
// so that the other commands never load them. This file is plain JavaScript because it must run,
// and report a missing build, before anything is built.
const { existsSync } = require('node:fs');
const { basename, resolve } = require('node:path');
const { endWithNpm, requestStop } = require('./end-with-npm.js');

const pathOf = (bundle) => resolve(__dirname, `../bundle/${bundle}.js`);

/** Only a checkout has the bundles of these: `files` in package.json leaves them out. */
const TEST_PROGRAMS = ['sim', 'chaos'].filter((name) => existsSync(pathOf(name)));
const PROGRAMS = new Set(['namesrv', 'broker', 'witness', ...TEST_PROGRAMS]);

/** RocketMQ's start scripts. Each has a file beside this one, which only loads this one. */
const SCRIPTS = new Set(['mqnamesrv', 'mqbroker', 'mqproxy', 'mqshutdown']);
/** RocketMQ's client scripts, which load this file in the same way. */
const TOOLS = new Set(['tools.sh', 'mqadmin']);

// `npm start` imports this file from an ES module, where `require.main` is undefined.
const script = basename(require.main?.filename ?? '');
const [bundle, args] = SCRIPTS.has(script)
  ? ['start-scripts', [script, ...process.argv.slice(2)]]
  : route(process.argv.slice(2));
const path = pathOf(bundle);

/** Returns the bundle that handles the command line, and the arguments for its `main`. */
function route(argv) {
  if (TOOLS.has(script)) return ['main', [script, ...argv]];
  const [first, second, ...rest] = argv;
  if (PROGRAMS.has(first)) return [first, argv.slice(1)];
  if (first === 'help' && PROGRAMS.has(second)) return [second, ['--help']];
  if (first === '__complete' && PROGRAMS.has(second) && rest.length > 0)
    return [second, [first, ...rest]];
  return ['main', argv];
}

// A node of `raftmq dev` stops when its parent closes the stdin pipe, or exits for any reason.
if (process.env.RAFTMQ_STOP_WITH_PARENT === '1') {
  process.stdin.on('error', () => undefined);
  process.stdin.on('close', requestStop);
  process.stdin.resume();
  process.stdin.unref?.();
  // Child processes must not inherit the variable.
  delete process.env.RAFTMQ_STOP_WITH_PARENT;
} else if (
  /^'?(raftmq|mq(namesrv|broker|proxy))'?( [^&]*)?$/.test(process.env.npm_lifecycle_script ?? '')
) {
  // Started by `npx raftmq`, or in the foreground by a package.json script.
  endWithNpm();
}

if (!existsSync(path)) {
  process.stderr.write(
    `raftmq: ${path} does not exist; run \`npm run build\` in the checkout first\n`,
  );
  process.exitCode = 1;
} else {
  if (bundle === 'broker' || script === 'mqbroker' || script === 'mqproxy')
    require('../bundle/v8-tuning.js').postponeMemoryReducer(process.env);
  require(path)
    .main(args)
    .then(
      async (code) => {
        // A server may still be writing lines to a file.
        const waits = [];
        process.emit('raftmq:flush', waits);
        await Promise.all(waits);
        process.exit(code);
      },
      (error) => {
        process.stderr.write(`raftmq: ${error?.stack ?? error}\n`);
        process.exit(error?.name === 'AssertionFailure' ? 70 : 1);
      },
    );
}
