import { expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { RpcChannel } from '../client/channel.js';
import { RpcServer } from './server.js';

test('calls with the same method and credentials are refused before their handler, until the end', async () => {
  const server = new RpcServer({ host: '127.0.0.1', port: 0, tls: null, logger: silentLogger });
  let decision: 'refuse' | 'end' = 'refuse';
  let refused = 0;
  server.register({ kind: 'unary', path: '/t.T/Send', handler: () => Buffer.from('served') });
  server.register({
    kind: 'unary',
    path: '/t.T/Start',
    handler(_, { connection }) {
      connection!.refuseCallsEarly!({
        like: '/t.T/Send',
        credentials: { authorization: 'ann' },
        response: Buffer.from('busy'),
        decide: () => decision,
        refused: (count) => (refused += count),
      });
      return Buffer.from('started');
    },
  });
  await server.start();
  const channel = new RpcChannel({ address: `127.0.0.1:${server.port}`, tls: null });
  const call = async (method: string, authorization = 'ann', sizeBytes = 10): Promise<string> => {
    const settings = { deadlineMs: null, headers: { authorization } };
    return (await channel.unary(`/t.T/${method}`, Buffer.alloc(sizeBytes), settings)).toString();
  };
  try {
    expect([await call('Send'), await call('Start')]).toEqual(['served', 'started']);
    // More than the flow-control windows hold, and more streams than resets are remembered.
    const sizes = [3_000_000, ...Array<number>(600).fill(30_000)];
    const responses = await Promise.all(sizes.map((size) => call('Send', 'ann', size)));
    expect([new Set(responses), refused]).toEqual([new Set(['busy']), sizes.length]);
    expect([await call('Send', 'bob', 3_000_000), await call('Start')]).toEqual([
      'served',
      'started',
    ]);
    decision = 'end';
    expect(await call('Send')).toBe('served');
    expect(server.connectionProbe.malformedCalls).toBe(0);
  } finally {
    channel.close();
    await server.close(0);
  }
});
