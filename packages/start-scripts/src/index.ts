/*
 * RocketMQ's start scripts on RaftMQ: `mqnamesrv`, `mqbroker`, `mqproxy` and `mqshutdown`, which
 * start in `main.ts`. They translate RocketMQ's flags and configuration keys to settings, and run
 * the same servers as `raftmq`. Every key is applied, reported as not needed, or refused.
 */
export { NAMESRV_KEYS } from './namesrv.js';
