import { afterEach, expect, test } from '@jest/globals';
import { type ResponseLoss } from '../call.js';
import { type RpcServerLimits } from './server.js';
import { errorCode, frameFlag, frameType } from '../http2/frames/protocol.js';
import { rawFrame, RawPeer, uint32 } from '../testing/raw-peer.js';
import { serve, type Served } from '../testing/serve.js';

const { PING, RST_STREAM } = frameType;

let served: Served;
let peer: RawPeer;
let losses: ResponseLoss[] = [];
/** Ends the calls to `/t/Held`. */
let release: () => void = () => undefined;

afterEach(async () => {
  peer.socket.destroy();
  await served.server.close(0);
  expect(served.errors).toEqual([]);
  losses = [];
});

async function start(limits: Partial<RpcServerLimits> = {}): Promise<void> {
  const held = new Promise<void>((resolve) => (release = resolve));
  served = await serve((server) => {
    for (const path of ['/t/Watched', '/t/Held']) {
      server.register({
        kind: 'server-stream',
        path,
        handler: async (request, writer, context) => {
          writer.write(request);
          context.watchResponse((loss) => losses.push(loss));
          if (path === '/t/Held') await held;
        },
      });
    }
  }, limits);
  peer = await RawPeer.open(served.port);
}

async function responded(): Promise<void> {
  peer.request(1, '/t/Watched', Buffer.from('x'));
  await peer.ended(1);
}

/** The PING that asks whether the response came. */
async function asked(): Promise<Buffer> {
  const { payload } = await peer.frame('PING', ({ type, flags }) => type === PING && flags === 0);
  return payload;
}

/** The server has noticed that the connection is gone. */
async function gone(): Promise<void> {
  while (served.server.connections > 0) await new Promise((resolve) => setTimeout(resolve, 5));
}

test('a response is lost when its connection breaks before the client confirms it', async () => {
  await start();
  await responded();
  await asked();
  expect(losses).toEqual([]);
  peer.socket.resetAndDestroy();
  await gone();
  expect(losses).toEqual(['broken']);
});

test('a response is lost when the keepalive of a silent client times out', async () => {
  await start({ keepaliveMs: 40, keepaliveTimeoutMs: 40 });
  await responded();
  await gone();
  expect(losses).toEqual(['broken']);
});

test('a response is confirmed when the client acknowledges the PING after it', async () => {
  await start();
  await responded();
  peer.send(rawFrame(PING, frameFlag.ACK, 0, await asked()));
  peer.request(3, '/t/Echo', Buffer.from('x'));
  await peer.ended(3);
  peer.socket.resetAndDestroy();
  await gone();
  expect(losses).toEqual([]);
});

test('a clean disconnect is reported separately, because the client may have the response', async () => {
  await start();
  await responded();
  peer.socket.end();
  await gone();
  expect(losses).toEqual(['hung up']);
});

test.each([
  ['cancels the call while its response is in flight', errorCode.CANCEL, ['cut off']],
  ['resets every stream without a reason', errorCode.NO_ERROR, ['hung up']],
])('a client that %s', async (_, code, expected) => {
  await start();
  await responded();
  peer.send(rawFrame(RST_STREAM, 0, 1, uint32(code)));
  peer.socket.end();
  await gone();
  expect(losses).toEqual(expected);
});

test('a response whose end was not written is cut off, however the connection ends', async () => {
  await start();
  peer.request(1, '/t/Held', Buffer.from('x'));
  await peer.frame('a message', ({ streamId }) => streamId === 1);
  peer.socket.end();
  await gone();
  expect(losses).toEqual(['cut off']);
  release();
});
