/*
 * `@raftmq/console`: the server of the web console and its HTTP API. It is a client of the cluster
 * like any other, and uses only `@raftmq/client`. `raftmq console` loads it as a bundle of its own.
 */
export { type ApiError, routes } from './api/index.js';
export { type AnyRoute } from './route.js';
export { type ConsoleOptions } from './server/options.js';
export { type RunningConsole, startConsole } from './server/server.js';
