import { basename, dirname } from 'node:path';

const above = dirname(__dirname);

/** The root of the repository: for tests, which run from their sources, and for programs, which run from `.build`. */
export const CHECKOUT = basename(above) === '.build' ? dirname(above) : above;
