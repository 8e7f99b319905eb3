// npm start: install, build, run a 3-replica cluster with the quickstart.
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { endWithNpm } from '../packages/cli/bin/end-with-npm.js';
import { build, checkNode, ensureInstalled, root } from './run.mjs';

if (process.env.npm_lifecycle_event !== undefined) endWithNpm();
checkNode();
ensureInstalled();
build();
// In this process: between it and the terminal nothing has to pass signals on.
const cli = join(root, 'packages', 'cli', 'bin', 'raftmq.js');
process.argv.splice(1, 1, cli, 'dev', '--quickstart');
await import(pathToFileURL(cli).href);
