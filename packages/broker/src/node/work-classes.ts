/* The class of work of each request, by which the scheduler divides the broker's time. */

import { type WorkClass } from '@raftmq/base';
import { requestCode } from '@raftmq/protocol';
import { PEER_SERVICE } from '../cluster/peers/peer-calls.js';
import { MESSAGING_SERVICE } from '../api/grpc/pipeline.js';

interface Requests {
  readonly grpc: readonly string[];
  readonly remoting: readonly (keyof typeof requestCode)[];
  readonly peer: readonly string[];
}

/** All other requests, such as those of operators and tools, are background work. */
const REQUESTS: Readonly<Record<Exclude<WorkClass, 'background' | 'monitoring'>, Requests>> = {
  sends: {
    grpc: ['SendMessage', 'EndTransaction', 'RecallMessage'],
    remoting: [
      'SEND_MESSAGE',
      'SEND_MESSAGE_V2',
      'SEND_BATCH_MESSAGE',
      'SEND_REPLY_MESSAGE',
      'SEND_REPLY_MESSAGE_V2',
      'END_TRANSACTION',
      'RECALL_MESSAGE',
    ],
    peer: ['ForwardCalls'],
  },
  deliveries: {
    grpc: [
      'ReceiveMessage',
      'AckMessage',
      'ChangeInvisibleDuration',
      'ForwardMessageToDeadLetterQueue',
      'PullMessage',
      'UpdateOffset',
      'GetOffset',
      'QueryOffset',
    ],
    remoting: [
      'PULL_MESSAGE',
      'LITE_PULL_MESSAGE',
      'POP_MESSAGE',
      'ACK_MESSAGE',
      'BATCH_ACK_MESSAGE',
      'CHANGE_MESSAGE_INVISIBLETIME',
      'CONSUMER_SEND_MSG_BACK',
      'QUERY_CONSUMER_OFFSET',
      'UPDATE_CONSUMER_OFFSET',
    ],
    // Sends are forwarded in bundles, so most single frames are pulls.
    peer: ['ForwardRemoting'],
  },
  clients: {
    grpc: [
      'QueryRoute',
      'QueryAssignment',
      'Heartbeat',
      'Telemetry',
      'SyncLiteSubscription',
      'NotifyClientTermination',
    ],
    remoting: [
      'HEART_BEAT',
      'UNREGISTER_CLIENT',
      'CHECK_CLIENT_CONFIG',
      'GET_CONSUMER_LIST_BY_GROUP',
      'QUERY_ASSIGNMENT',
      'LOCK_BATCH_MQ',
      'UNLOCK_BATCH_MQ',
    ],
    peer: ['ClientsLost', 'FindRemotingClients', 'NoteRemotingGroups'],
  },
};

const classes = new Map<string | number, WorkClass>();
for (const [name, { grpc, remoting, peer }] of Object.entries(REQUESTS)) {
  const workClass = name as WorkClass;
  for (const method of grpc) classes.set(`/${MESSAGING_SERVICE}/${method}`, workClass);
  for (const method of peer) classes.set(`/${PEER_SERVICE}/${method}`, workClass);
  // The binary header format truncates the request code to 16 bits.
  for (const request of remoting)
    classes.set(requestCode[request], workClass).set(requestCode[request] & 0xffff, workClass);
}

/** @param request the path of a gRPC method, or a remoting request code */
export function workClassOf(request: string | number): WorkClass {
  return classes.get(request) ?? 'background';
}
