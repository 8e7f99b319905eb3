// npm run build: compiles and bundles. It installs nothing.
import { build } from './run.mjs';

build();
