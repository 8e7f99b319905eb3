// npm run verify: checks types, lint and format. It changes no source file.
import { build, checkNode, ensureInstalled, verify } from './run.mjs';

checkNode();
ensureInstalled();
build();
if (!(await verify())) process.exit(1);
