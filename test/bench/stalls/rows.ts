import { ADMIN_ROWS } from './admin.js';
import { BACKGROUND_ROWS } from './background.js';
import { CONSUMER_ROWS } from './consumers.js';
import { NAMESRV_ROWS } from './namesrv.js';
import { PEER_ROWS } from './peers.js';
import { type Rows } from './row.js';
import { SEND_ROWS } from './sends.js';
import { TOOL_ROWS } from './tools.js';

/** All rows, in the order in which they run. */
export const ROWS: Rows = {
  ...SEND_ROWS,
  ...CONSUMER_ROWS,
  ...ADMIN_ROWS,
  ...TOOL_ROWS,
  ...PEER_ROWS,
  ...NAMESRV_ROWS,
  ...BACKGROUND_ROWS,
};
