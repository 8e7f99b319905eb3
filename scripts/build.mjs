// npm run build: compiles and bundles. It installs nothing. Arguments go to bundle.mjs.
import { build } from './run.mjs';

build(...process.argv.slice(2));
