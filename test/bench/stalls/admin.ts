import { type Rows } from './row.js';

export const ADMIN_ROWS: Rows = {};
