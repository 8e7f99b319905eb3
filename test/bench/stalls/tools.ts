import { type Rows } from './row.js';

export const TOOL_ROWS: Rows = {};
