// npm run verify: checks types, lint and format. It changes no source file.
import { build, checkNode, checkStyle, ensureInstalled } from './run.mjs';

checkNode();
ensureInstalled();
build();
if (!(await checkStyle())) process.exit(1);
