import { setMaxListeners } from 'node:events';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { RpcChannel } from '../client/channel.js';
import { serve } from '../testing/serve.js';

const SETTINGS = { deadlineMs: null, headers: {} };

test('anonymous connections share a limit on calls, which keeps out no client', async () => {
  let open = 0;
  const { server, port } = await serve(
    (rpc) => {
      rpc.register({
        kind: 'bidi',
        path: '/t/Hold',
        handler: (stream) => {
          open++;
          stream.listen({ message: () => undefined, closed: () => open-- });
        },
      });
      rpc.register({
        kind: 'unary',
        path: '/t/Login',
        handler: (request, context) => {
          context.connection!.authenticated();
          return request;
        },
      });
    },
    { anonymousCallsMax: 10 },
  );
  const channels = [1, 2, 3, 4].map(
    () => new RpcChannel({ address: `127.0.0.1:${port}`, tls: null }),
  );
  const [flood, anonymous, user, later] = channels;
  /** Returns how many of 20 calls the server keeps. */
  const hold = async (
    channel: RpcChannel,
    signal = new AbortController().signal,
  ): Promise<number> => {
    setMaxListeners(20, signal);
    const before = open;
    let refused = 0;
    for (let count = 0; count < 20; count++)
      channel
        .bidi('/t/Hold', { ...SETTINGS, signal })
        .listen({ message: () => undefined, closed: () => refused++ });
    await waitFor(() => open - before + refused === 20, 'each call is open or refused');
    return open - before;
  };
  try {
    const ending = new AbortController();
    expect(await hold(flood!, ending.signal)).toBe(10);
    expect(await hold(anonymous!)).toBe(2);
    await user!.unary('/t/Login', Buffer.alloc(1), SETTINGS);
    expect(await hold(user!)).toBe(20);
    ending.abort();
    await waitFor(() => open === 22, 'the calls of the flood have ended');
    expect(await hold(later!)).toBe(8);
  } finally {
    for (const channel of channels) channel.close();
    await server.close(0);
  }
});
