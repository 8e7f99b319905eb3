import { type Rows } from './row.js';

export const BACKGROUND_ROWS: Rows = {};
