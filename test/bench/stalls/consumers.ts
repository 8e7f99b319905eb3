import { type Rows } from './row.js';

export const CONSUMER_ROWS: Rows = {};
