import { basename, dirname, join } from 'node:path';

const above = dirname(__dirname);

/** The root of the repository, both for tests (run from sources) and programs (run from `.build`). */
export const CHECKOUT = basename(above) === '.build' ? dirname(above) : above;

/** The build output of a program, given its source path below `test/`. Needs `npm run build`. */
export function compiled(source: string): string {
  return join(CHECKOUT, '.build', 'test', source.replace(/\.ts$/, '.js'));
}
