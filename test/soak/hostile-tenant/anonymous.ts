/* A client without credentials. It sends ordinary requests, on more connections than a port admits. */
import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { parseHostPort } from '@raftmq/base';
import { encodeFrame, RpcChannel } from '@raftmq/rpc';
import { times, type Attacker } from './plan.js';

const RECONNECT_MS = 2_000;
const SCRAPE = 'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n';
const ROUTE_QUERY = encodeFrame({ code: 105, fields: { topic: 'shop' } });
const HEALTH_CHECK = '/grpc.health.v1.Health/Check';

export const anonymous: Attacker = ({ brokers, nameserver, raft, metrics, console }, count) => {
  /** Keeps connections open, and replaces each one that the server closes. */
  const keep = (
    what: string,
    address: string,
    connections: number,
    use: (socket: Socket) => unknown,
  ): Promise<void>[] =>
    times(connections, async (index) => {
      for (await pause((index * RECONNECT_MS) / connections); ; await pause(RECONNECT_MS)) {
        const socket = connect(parseHostPort(address)).on('error', () => undefined);
        socket.once('connect', () => {
          count(what);
          use(socket);
        });
        await new Promise((resolve) => socket.once('close', resolve));
      }
    });
  const silent = (address: string, connections: number): Promise<void>[] =>
    keep('silent connections', address, connections, (socket) => socket.resume());
  /** Writes once a second, and never reads. */
  const unread = (requests: Buffer | string) => async (socket: Socket) => {
    for (; !socket.destroyed; await pause(1_000))
      if (socket.writableLength === 0) socket.write(requests);
  };
  const scrapeInALoop = (socket: Socket): void => {
    const timer = setInterval(() => socket.write(SCRAPE), 200);
    socket.resume().once('close', () => clearInterval(timer));
  };
  /** Begins calls on one connection, and never ends their requests. */
  const unfinishedCalls = async (address: string, calls: number): Promise<void> => {
    for (; ; await pause(RECONNECT_MS)) {
      const channel = new RpcChannel({ address, tls: null });
      await Promise.all(
        times(calls, async () => {
          const stream = channel.bidi(HEALTH_CHECK, { deadlineMs: null, headers: {} });
          count('unfinished gRPC calls');
          await new Promise((closed) => stream.listen({ message: () => undefined, closed }));
        }),
      );
      channel.close();
    }
  };
  const routeQueries = Buffer.concat(times(100, () => ROUTE_QUERY));
  return Promise.all([
    ...[...metrics, console].flatMap((address) => [
      ...silent(address, address === console ? 1_100 : 300),
      ...keep('connections with pipelined scrapes', address, 40, unread(SCRAPE.repeat(1_000))),
      ...keep('connections with unread scrapes', address, 20, unread(SCRAPE.repeat(2))),
      ...keep('connections that scrape in a loop', address, 4, scrapeInALoop),
    ]),
    ...raft.flatMap((address) => silent(address, 100)),
    ...[...brokers, nameserver].flatMap((address) => [
      ...silent(address, 200),
      ...keep('connections with unread route queries', address, 10, unread(routeQueries)),
    ]),
    ...brokers.flatMap((address) => times(10, () => unfinishedCalls(address, 250))),
    ...times(20, () => unfinishedCalls(nameserver, 1_000)),
  ]);
};
