/* Every method of the admin API. */
import { CLUSTER_ROWS } from './admin/cluster.js';
import { MESSAGE_ROWS } from './admin/messages.js';
import { MIGRATION_ROWS } from './admin/migration.js';
import { TOPIC_ROWS } from './admin/topics.js';
import { USER_ROWS } from './admin/users.js';
import { type Rows } from './row.js';

export const ADMIN_ROWS: Rows = Object.fromEntries(
  Object.entries({
    ...TOPIC_ROWS,
    ...MESSAGE_ROWS,
    ...USER_ROWS,
    ...CLUSTER_ROWS,
    ...MIGRATION_ROWS,
  }).map(([name, row]) => [`admin/${name}`, row]),
);
