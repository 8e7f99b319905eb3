import { expect, test } from '@jest/globals';
import { encodeHeartbeatRequest } from '@raftmq/protocol';
import { type RpcChannel } from '@raftmq/rpc';
import { apiCall } from '../../cluster/forwarding/api-call.js';
import { ApiFixture, callContext, callUnary } from '../../testing/api-fixture.js';
import { heartbeat } from './heartbeat.js';
import { TelemetryRelay } from './relay.js';

test('a heartbeat counts until the leader has it, although its client has the response', async () => {
  const { services, store, clock } = await ApiFixture.start();
  store.state.roleChanged({ role: 'follower', term: 2, leaderId: null, writable: false });
  const request = encodeHeartbeatRequest({ clientType: 2, group: { namespace: '', name: 'g' } });
  await callUnary(
    heartbeat(services, () => undefined),
    request,
  );
  expect(services.calls.used).toBeGreaterThan(request.length);
  store.state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true });
  for (let turn = 0; turn < 10; turn++) await clock.advance(100);
  expect(services.calls.used).toBe(0);
});

test('Settings do not pile up for a broker group that does not read them', async () => {
  const streams: { pendingBytes: number }[] = [];
  const bidi = () => {
    let closed = (): void => undefined;
    const stream = {
      pendingBytes: 0,
      listen: (listener: { closed: () => void }) => void (closed = listener.closed),
      write: (bytes: Buffer) => void (stream.pendingBytes += bytes.length),
      fail: () => closed(),
      end: () => undefined,
    };
    streams.push(stream);
    return stream;
  };
  const { services, clock } = await ApiFixture.start({
    channel: () => ({ bidi }) as unknown as RpcChannel,
  });
  Object.assign(services.directory, {
    groupsOf: async () => [{ group: 'broker-b' }],
    leaderAddress: () => 'b:8081',
  });
  const call = apiCall(callContext('/Telemetry'), clock, 1_000);
  const relay = new TelemetryRelay(services, call, () => undefined);
  for (const sizeBytes of [100, 5_000, 6_000]) {
    relay.declare(Buffer.alloc(sizeBytes), ['orders']);
    await clock.advance(2_000);
  }
  relay.close();
  expect(streams.map(({ pendingBytes }) => pendingBytes)).toEqual([5_100, 6_000]);
});
