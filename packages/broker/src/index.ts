/*
 * The RaftMQ broker: one replica of a broker group, which serves RocketMQ's gRPC and remoting
 * protocols from a Raft-replicated commit log. `Broker.start` runs one in this process; `main.ts`
 * is the `raftmq broker` command.
 *
 * The layers depend one way: `node` (wiring), `api`, `cluster`, `leader`, `state`. Replicated state
 * changes only by applying committed log entries, so it is identical on all replicas.
 */

export { Broker } from './node/broker.js';
export { rocketMqSettings } from './config/rocketmq-settings.js';
export { brokerSettings, checkBrokerSettings } from './config/settings.js';
export { witnessSettings } from './witness/settings.js';
