/* For tools of this repository: the parts below the public classes. */
export { ClientCore } from './client-core.js';
export { MessageIdGenerator } from './ids.js';
export { messagingPath } from './messaging-rpc.js';
export { defaultConsumerSettings, defaultProducerSettings } from './settings.js';
export { callFailure, isOk, isTransportFailure, statusToError } from './status-error.js';
export { Mirror, type MirrorStatus } from './mirror/mirror.js';
export { Migration } from './migration/migration.js';
export { ClassicBroker } from './migration/classic-broker.js';
