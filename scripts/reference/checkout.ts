import { join } from 'node:path';

/** The root of the repository. The generators always run from their sources. */
export const CHECKOUT = join(__dirname, '..', '..');
