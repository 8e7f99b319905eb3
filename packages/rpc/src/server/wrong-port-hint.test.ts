import { once } from 'node:events';
import { request } from 'node:http';
import { connect, createServer, type AddressInfo } from 'node:net';
import { afterEach, expect, test } from '@jest/globals';
import { showFirstBytes, silentLogger } from '@raftmq/base';
import { wrongPortResponse } from './wrong-port-hint.js';
import { RpcServer } from './server.js';
import { newWrongPortResponder } from './wrong-port-responder.js';
import { failureOf } from '../testing/failure-of.js';
import { Opened } from '../testing/raw-channel.js';

const TEXT = 'Go to port 8081.';
const opened = new Opened();
afterEach(() => opened.close());

/** A frame of the remoting protocol; `compact` as its binary header has it. */
function remotingFrame(header: Buffer, compact: boolean): Buffer {
  const prefix = Buffer.alloc(8);
  prefix.writeUInt32BE(4 + header.length, 0);
  prefix.writeUInt32BE(header.length, 4);
  prefix[4] = compact ? 1 : 0;
  return Buffer.concat([prefix, header]);
}
const inJson = remotingFrame(Buffer.from('{"code":105,"opaque":-7,"flag":0}'), false);
// Code 105, language 7, version 479, opaque -7, flag 0, no remark, no fields.
const inBytes = remotingFrame(
  Buffer.from('00690701dffffffff9000000000000000000000000', 'hex'),
  true,
);

function newServer(): RpcServer {
  const server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: { selfSignedDirectory: null },
    hint: () => TEXT,
    logger: silentLogger,
  });
  opened.add(() => server.close(0));
  return server;
}

test('an HTTP/1 client gets the hint as a page', async () => {
  const server = newServer();
  await server.start();
  const httpRequest = request({ host: '127.0.0.1', port: server.port, path: '/metrics' });
  httpRequest.end();
  const [response] = (await once(httpRequest, 'response')) as [
    NodeJS.ReadableStream & { statusCode: number },
  ];
  let text = '';
  for await (const part of response) text += String(part);
  expect([response.statusCode, text]).toEqual([421, `${TEXT}\n`]);
});

test.each([
  ['JSON', inJson],
  ['compact', inBytes],
])('a remoting client gets the hint with the id of its request: %s', async (_kind, frame) => {
  const server = newServer();
  await server.start();
  const socket = connect(server.port, '127.0.0.1');
  // It may come in two parts.
  socket.write(frame.subarray(0, 20));
  setTimeout(() => socket.write(frame.subarray(20)), 20);
  const parts: Buffer[] = [];
  socket.on('data', (part) => parts.push(part));
  await once(socket, 'close');
  const response = Buffer.concat(parts);
  expect(response.readUInt32BE(0)).toBe(response.length - 4);
  expect(JSON.parse(response.toString('utf8', 8))).toMatchObject({
    opaque: -7,
    flag: 1,
    code: 1,
    remark: TEXT,
  });
});

test.each([null, { verify: false }])(
  'a gRPC client gets the hint as a status, at this and another port: tls %j',
  async (tls) => {
    const server = newServer();
    await server.start();
    const pointTo = newWrongPortResponder(() => TEXT, silentLogger);
    const other = createServer((socket) => showFirstBytes(socket, 10_000, () => pointTo(socket)));
    other.listen(0, '127.0.0.1');
    await once(other, 'listening');
    opened.add(() => void other.close());
    for (const port of [server.port, (other.address() as AddressInfo).port]) {
      const channel = opened.channelTo(`127.0.0.1:${port}`, { tls });
      const call = channel.unary('/x.Y/Z', Buffer.alloc(0), { deadlineMs: null });
      expect(await failureOf(call)).toMatchObject({
        status: 'UNIMPLEMENTED',
        message: expect.stringContaining(TEXT),
      });
    }
  },
);

test('an unknown method of a known service gets no wrong-port hint', async () => {
  const server = newServer();
  server.register({ kind: 'unary', path: '/t/Echo', handler: (request) => request });
  await server.start();
  const channel = opened.channelTo(`127.0.0.1:${server.port}`);
  const call = channel.unary('/t/Newer', Buffer.alloc(0), { deadlineMs: null });
  expect((await failureOf(call)).message).not.toContain(TEXT);
});

test('other protocols get no response', () => {
  for (const bytes of ['hello', 'Get /', '\0\0\0\x10\x02\0\0\x01', '\0\0\0\x05\0\0\0\x09', '\xff'])
    expect(wrongPortResponse(Buffer.from(bytes, 'latin1'), TEXT)).toBeNull();
  for (const bytes of ['GE', 'OPTIONS', '\0', '\0\0\0\x10\0\0\0\x04{"'])
    expect(wrongPortResponse(Buffer.from(bytes, 'latin1'), TEXT)).toBe('partial');
});
