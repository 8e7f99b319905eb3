/*
 * Internals for the tools in this repository. They are not public API.
 */
export { ClientCore } from './client-core.js';
export { MessageIdGenerator } from './ids.js';
export { messagingPath } from './messaging-rpc.js';
export { defaultConsumerSettings, defaultProducerSettings } from './settings.js';
export { callFailure, isOk, isTransportFailure, statusToError } from './status-error.js';
export { OffsetCalls, queueKey } from './consumer/offset-calls.js';
export { clientLimits } from './options.js';
export { SendDispatcher } from './producer/dispatcher.js';
export { TransactionEnder } from './producer/transaction.js';
