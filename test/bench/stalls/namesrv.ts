import { type Rows } from './row.js';

export const NAMESRV_ROWS: Rows = {};
