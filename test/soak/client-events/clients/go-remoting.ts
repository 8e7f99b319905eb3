import { join } from 'node:path';
import { CHECKOUT } from '../../../checkout.js';
import { buildGo } from '../../../tools.js';
import { COMMON_KINDS, type Client } from '../client.js';
import { GO_PENDING_PULL, RETURNED_BROKER_GROUP } from '../exemptions.js';

const PROGRAM = join(CHECKOUT, '.build', 'go-remoting-application');

export const goRemoting: Client = {
  name: 'go-remoting',
  title: 'Go remoting',
  release: '`rocketmq-client-go/v2` 2.1.2',
  kinds: COMMON_KINDS,
  modes: ['push', 'orderly'],
  selectsQueues: true,
  restartsForPassword: true,
  // `pullMessage` in `consumer/push_consumer.go` finds a new queue unlocked, and sleeps this long.
  startSleepsMs: { orderly: 3_000 },
  exemptions: [GO_PENDING_PULL, RETURNED_BROKER_GROUP],
  prepare: () => buildGo(join(CHECKOUT, 'test/conformance/go-remoting/application'), PROGRAM),
  command: () => [PROGRAM],
};
