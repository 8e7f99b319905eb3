import { type Rows } from './row.js';

export const PEER_ROWS: Rows = {};
