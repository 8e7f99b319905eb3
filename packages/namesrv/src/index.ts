/*
 * The NameServer: service discovery and topic routing.
 *
 * Brokers register their addresses, leader and topics over a gRPC stream. Brokers, tools and
 * remoting clients query the routes. All state is in memory and is rebuilt from registrations;
 * NameServers do not talk to each other. `raftmq namesrv` and tests start it.
 */

export { Namesrv } from './namesrv.js';
export { namesrvSettings } from './settings.js';
