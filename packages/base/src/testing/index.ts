/* Test helpers for all packages, imported as `@raftmq/base/testing`. Not published. */

export { filesBelow } from './files-below.js';
export { waitFor } from './wait-for.js';
export { TestCa } from './test-ca.js';
export { OverwrittenPages } from './overwritten-pages.js';
export { withFileRules } from './file-rules.js';
