import { SUCCESS } from '@raftmq/protocol';
import { type Method, type Methods } from './call.js';

const cleanQueues: Method = { here: ({ clean }) => clean.queues().then(() => SUCCESS) };

/** Admin requests that free disk space on one replica. The tools send them to every replica. */
export const cleaningMethods: Methods = {
  DELETE_EXPIRED_COMMITLOG: { here: ({ clean }) => clean.log().then(() => SUCCESS) },
  CLEAN_EXPIRED_CONSUMEQUEUE: cleanQueues,
  CLEAN_UNUSED_TOPIC: cleanQueues,
};
