/*
 * `@raftmq/testkit`: an embedded broker for the tests of applications. Everything exported here is
 * public API and must have TSDoc.
 */
export { startBroker, type TestBroker, type TestBrokerOptions } from './embedded/start-broker.js';
