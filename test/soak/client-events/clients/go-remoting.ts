import { join } from 'node:path';
import { BUDGETS } from '../../../budgets.js';
import { CHECKOUT } from '../../../checkout.js';
import { buildGo } from '../../../tools.js';
import { COMMON_KINDS, type Client } from '../client.js';

const PROGRAM = join(CHECKOUT, '.build', 'go-remoting-application');

export const goRemoting: Client = {
  name: 'go-remoting',
  title: 'Go remoting',
  release: '`rocketmq-client-go/v2` 2.1.2',
  kinds: COMMON_KINDS,
  modes: ['push', 'orderly'],
  selectsQueues: true,
  restartsForPassword: true,
  exemptions: [
    {
      events: ['killed-leader', 'lost-host', 'frozen-leader'],
      roles: /consumer/,
      // The timeout of the pull, the delay after an error, and the limit of a fault.
      pauseMsMax: 30_000 + 3_000 + BUDGETS.faultPauseMsMax,
      reason:
        'When a connection ends, `closeConnection` in `internal/remote/remote_client.go` fails no pending request. A pull therefore ends only with a response that has its ID, which only the failed broker knows, or after the 30 seconds that `PullMessage` in `internal/client.go` fixes.',
      remedy: 'No setting changes that timeout. Consume with the Go SDK for gRPC.',
    },
  ],
  prepare: () => buildGo(join(CHECKOUT, 'test/conformance/go-remoting/application'), PROGRAM),
  command: () => [PROGRAM],
};
