/* The columns and the rows of the table. To add one, write its file, and list it here. */
import { type Client } from './client.js';
import { goRemoting } from './clients/go-remoting.js';
import { goGrpc } from './clients/go-sdk.js';
import { javaRemoting4, javaRemoting5 } from './clients/java-remoting.js';
import { javaGrpc } from './clients/java-sdk.js';
import { nodeGrpc } from './clients/node-sdk.js';
import { pythonGrpc } from './clients/python-sdk.js';
import { type ClusterEvent } from './event.js';
import { brokerGroupDown } from './events/broker-group-down.js';
import { cutFromClients } from './events/cut-from-clients.js';
import { cutFromPeers } from './events/cut-from-peers.js';
import { cutLink } from './events/cut-link.js';
import { decommission } from './events/decommission.js';
import { drain } from './events/drain.js';
import { frozenLeader } from './events/frozen-leader.js';
import { join } from './events/join.js';
import { killedLeader } from './events/killed-leader.js';
import { laneRelease } from './events/lane-release.js';
import { lostHost } from './events/lost-host.js';
import { moreQueues } from './events/more-queues.js';
import { nameServerDown } from './events/nameserver-down.js';
import { passwordChange } from './events/password-change.js';
import { rollingRestart } from './events/rolling-restart.js';
import { saturatingProducer } from './events/saturating-producer.js';

export const CLIENTS: readonly Client[] = [
  javaRemoting4,
  javaRemoting5,
  goRemoting,
  javaGrpc,
  goGrpc,
  pythonGrpc,
  nodeGrpc,
];

/** Each also needs a row in `test/jobs/tiers.ts`. */
export const EVENTS: readonly ClusterEvent[] = [
  killedLeader,
  lostHost,
  frozenLeader,
  cutFromPeers,
  cutLink,
  cutFromClients,
  brokerGroupDown,
  nameServerDown,
  rollingRestart,
  drain,
  passwordChange,
  saturatingProducer,
  moreQueues,
  join,
  decommission,
  laneRelease,
];
