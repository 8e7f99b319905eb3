import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { peerHandlers } from '../../api/grpc/peer-service.js';
import { ClientCommands } from '../clients/client-commands.js';
import { ClientRegistry } from '../clients/client-registry.js';
import { type ClientStream } from '../clients/grpc-clients.js';
import { MemberFinder } from './member-finder.js';
import { type PeerCalls } from './peer-calls.js';
import { ManualClock } from '../../testing/single-node.js';

/* The replica 0 asks for members; replica 1 has some, replica 2 is down. */

const clock = new ManualClock();
let registries: ClientRegistry[];
let remoteCommands: ClientCommands;
let finder: MemberFinder;

beforeEach(() => {
  registries = [0, 1].map(
    () =>
      new ClientRegistry({
        clock,
        maxClients: 10,
        streamsMax: 1,
        expiryMs: 120_000,
        lost: () => undefined,
      }),
  );
  const [own, other] = registries as [ClientRegistry, ClientRegistry];
  remoteCommands = new ClientCommands(other.grpc, clock);
  const handlers = peerHandlers({
    clock,
    registry: other,
    clientCommands: remoteCommands,
    lostClients: { take: () => Promise.resolve() },
  }) as Record<string, { readonly unary: (request: object) => object }>;
  const ask = async (nodeId: number, method: string, request: object) =>
    nodeId === 1 ? handlers[method]!.unary(request) : null;
  const peers = {
    clock,
    nodeId: 0,
    ask,
    askOthers: async (method: string, request: object) => [
      { nodeId: 1, response: await ask(1, method, request) },
    ],
  } as unknown as PeerCalls;
  const remoting = { invoke: async () => null };
  finder = new MemberFinder(own, new ClientCommands(own.grpc, clock), remoting, peers);
});
afterEach(() => {
  for (const registry of registries) registry.close();
});

function connect(replica: number, clientId: string, group: string | null): void {
  const send = (command: Buffer): boolean => {
    const verifyMessageResult = { nonce: command.toString() };
    const response = { status: { code: 20000, message: `${clientId} at ${replica}` } };
    setImmediate(() => remoteCommands.responded(clientId, { ...response, verifyMessageResult }));
    return true;
  };
  const stream: ClientStream = { language: 'JAVA', displace: () => undefined, send };
  registries[replica]!.grpc.attach(clientId, stream);
  registries[replica]!.grpc.seen(clientId, { clientType: 2, group, topics: [] });
}

const commandFor = (clientId: string) => ({
  clientId,
  nonce: 'n',
  command: Buffer.from('n'),
  timeoutMs: 5_000,
});

test('members are found at all replicas, each once', async () => {
  connect(0, 'a', 'workers');
  connect(0, 'b', 'others');
  connect(0, 'c', null);
  connect(1, 'a', 'workers');
  connect(1, 'd', 'workers');
  const found = await finder.find('workers');
  expect(found.map(({ clientId, nodeId }) => [clientId, nodeId])).toEqual([
    ['a', 0],
    ['d', 1],
  ]);
  expect(found[1]).toMatchObject({
    protocol: 'grpc',
    clientId: 'd',
    nodeId: 1,
    clientType: 2,
    language: 'JAVA',
  });
});

test('a member is called through its replica, whose errors are returned unchanged', async () => {
  connect(1, 'd', 'workers');
  expect(await finder.invokeGrpc(1, commandFor('d'))).toMatchObject({
    code: 20000,
    text: 'd at 1',
  });
  await expect(finder.invokeGrpc(1, commandFor('gone'))).rejects.toMatchObject({
    code: 'PRECONDITION_FAILED',
  });
  await expect(finder.invokeGrpc(2, commandFor('d'))).rejects.toMatchObject({
    code: 'HA_NOT_AVAILABLE',
  });
});
