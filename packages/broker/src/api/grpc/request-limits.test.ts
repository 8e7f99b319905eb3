import { expect, test } from '@jest/globals';
import { clientLimits } from '@raftmq/protocol';
import {
  decodeTelemetryCommand,
  telemetryCommandCodec,
} from '../../cluster/clients/telemetry-command.js';
import { callContext } from '../../testing/api-fixture.js';
import { messagingApi } from './permissions.js';

test('Settings with too many entries are refused', () => {
  const list = (more: number) => Array<object>(clientLimits.settingsEntriesMax + more).fill({});
  const decode = (settings: object) => () =>
    decodeTelemetryCommand(telemetryCommandCodec().encode({ settings }));
  expect(decode({ publishing: { topics: list(0) } })).not.toThrow();
  expect(decode({ publishing: { topics: list(1) } })).toThrow('more than 4096');
  expect(decode({ subscription: { subscriptions: list(1) } })).toThrow('more than 4096');
  expect(decode({ accessPoint: { addresses: list(1) } })).toThrow('more than 4096');
});

test('a request that is too large is refused before it is decoded', () => {
  const need = messagingApi.needOf('Heartbeat') as (request: object) => unknown;
  const bytes = Buffer.alloc(clientLimits.requestSizeBytesMax + 1);
  expect(() => need({ bytes, context: callContext('') })).toThrow('has 4194305 bytes');
});
