export { Broker } from './node/broker.js';
export { brokerSettings } from './config/settings.js';
