/* The steps, for the commands and for the simulation in test/sim/migration. */
export { Clusters } from './clusters.js';
export { join, rollBack, switchTopics } from './commands.js';
export { finish } from './finish.js';
export { Run } from './operator.js';
export { restore } from './restore.js';
export { status } from './status.js';
