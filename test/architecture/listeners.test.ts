import { expect, test } from '@jest/globals';
import { isForTests, sources, type Source } from './sources.js';

/* Every listener has the limits of an unauthenticated connection: see ADR 0116. */

/** The only files that may create a server. For a new listener, use one of the first three. */
const CREATORS = {
  'packages/base/src/net/http-limits.ts': 'createHttpServer, for HTTP/1',
  'packages/base/src/net/port-limits.ts': 'PortLimits.createServer, for another protocol',
  'packages/rpc/src/server/listener.ts': 'RpcServer, for gRPC and remoting',
  'packages/rpc/src/tls/tls-port.ts': 'never listens: it secures the connections of the others',
  'packages/base/src/os/directory-lock.ts': 'no TCP port; closes each connection at once',
  'packages/base/src/os/sockets.ts': 'creates none: its child process only sets a socket option',
  'packages/cli/src/dev/ports.ts': 'tests whether a port is free; closes each connection at once',
};

const NETWORK = String.raw`['"](?:node:)?(?:net|tls|https?|http2|dgram|inspector)['"]`;
const STATEMENT = new RegExp(String.raw`^(?:import|export)\b([^;'"]*?)\bfrom ${NETWORK}`, 'gm');
const CREATES = /^(createServer|createSecureServer|createSocket|Server|Socket|open)\b/;

function createsServer({ text }: Pick<Source, 'text'>): boolean {
  if (new RegExp(String.raw`\b(import|require)\(${NETWORK}`).test(text)) return true;
  if (/\bfastify\(/.test(text) && !/serverFactory[^]*createHttpServer\(/.test(text)) return true;
  return [...text.matchAll(STATEMENT)].some(([statement, clause]) => {
    if (/^\s*type\b/.test(clause!)) return false;
    const names = /^\s*\{([^}]*)\}\s*$/.exec(clause!)?.[1]?.split(',');
    // The whole module can do anything. Only the Socket of dgram listens.
    if (names === undefined) return true;
    return names
      .map((name) => name.trim())
      .some((name) => CREATES.test(name) && (name !== 'Socket' || statement.includes('dgram')));
  });
}

test('only the modules with the limits of a port create a server', () => {
  const product = sources.filter((source) => source.owner !== '' && !isForTests(source));
  const creators = product.filter(createsServer).map(({ path }) => path);
  expect(creators.sort()).toEqual(Object.keys(CREATORS).sort());
});

test.each([
  ["import { connect, createServer as serve } from 'node:net';", true],
  ["import {\n  Server,\n} from 'https';", true],
  ["import * as http from 'node:http';", true],
  ["import http2, { connect } from 'node:http2';", true],
  ["const { createServer } = await import('node:tls');", true],
  ['const app = fastify({});', true],
  ["import { connect, Socket, type Server } from 'node:net';", false],
])('%s creates a server: %s', (text, creates) => {
  expect(createsServer({ text })).toBe(creates);
});
