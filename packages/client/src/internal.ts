/*
 * Internals for the tools in this repository. They are not public API.
 */
export { listPacer } from './admin/long-lists.js';
export { type Page, pageOfGroups, pageOfTopics } from './admin/summaries.js';
export { ClientCore } from './client-core.js';
export { MessageIdGenerator } from './ids.js';
export { messagingPath } from './messaging-rpc.js';
export { defaultConsumerSettings, defaultProducerSettings } from './settings.js';
export { callFailure, isOk, isTransportFailure, statusToError } from './status-error.js';
