import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { peerHandlers } from './peer-service.js';
import { ClientCommands } from '../../cluster/clients/client-commands.js';
import { ClientRegistry } from '../../cluster/clients/client-registry.js';
import { type ClientStream } from '../../cluster/clients/grpc-clients.js';
import { ManualClock } from '../../testing/single-node.js';

class FakeStream implements ClientStream {
  readonly language = 'JAVA';
  readonly sent: Buffer[] = [];
  reads = true;

  displace(): void {
    this.reads = false;
  }

  send(command: Buffer): boolean {
    if (this.reads) this.sent.push(command);
    return this.reads;
  }
}

let clock: ManualClock;
let registry: ClientRegistry;

beforeEach(() => {
  clock = new ManualClock();
  registry = new ClientRegistry({
    clock,
    maxClients: 100,
    streamsMax: 1,
    expiryMs: 120_000,
    lost: () => undefined,
  });
});
afterEach(() => registry.close());

function producer(clientId: string, ...topics: readonly string[]): FakeStream {
  const stream = new FakeStream();
  registry.grpc.attach(clientId, stream);
  registry.grpc.seen(clientId, { clientType: 1, group: null, topics });
  return stream;
}

describe('producers available for transaction checks', () => {
  test('declared the topic, have a local stream, and are alive', async () => {
    producer('a', 'orders', 'other');
    producer('b', 'other');
    const gone = producer('c', 'orders');
    registry.grpc.detach('c', gone);
    registry.grpc.attach('d', new FakeStream());
    registry.grpc.seen('d', { clientType: 2, group: 'workers', topics: ['orders'] });
    expect(registry.grpc.producersOf('orders', 10)).toEqual(['a']);
    expect(registry.grpc.producersOf('other', 10)).toEqual(['a', 'b']);
    expect(registry.grpc.producersOf('other', 1)).toEqual(['a']);
    await clock.advance(100_000);
    registry.grpc.seen('b');
    await clock.advance(40_000);
    expect(registry.grpc.producersOf('other', 10)).toEqual(['b']);
  });

  test('are asked through the replica that holds their stream', () => {
    const stream = producer('a', 'orders');
    const { FindProducers, SendClientCommand } = peerHandlers({
      clock,
      registry,
      clientCommands: new ClientCommands(registry.grpc, clock),
      lostClients: { take: () => Promise.resolve() },
    }) as unknown as Record<string, { unary: (request: object) => object }>;
    expect(FindProducers!.unary({ topic: 'orders', countMax: 5 })).toEqual({ clientIds: ['a'] });
    const command = Buffer.from('command');
    expect(SendClientCommand!.unary({ clientId: 'a', command })).toEqual({ written: true });
    expect(stream.sent).toEqual([command]);
    expect(SendClientCommand!.unary({ clientId: 'b', command })).toEqual({ written: false });
    // A newer stream of the same client takes over.
    const newer = producer('a', 'orders');
    expect(SendClientCommand!.unary({ clientId: 'a', command })).toEqual({ written: true });
    expect([stream.sent.length, newer.sent.length]).toEqual([1, 1]);
    newer.reads = false;
    expect(SendClientCommand!.unary({ clientId: 'a', command })).toEqual({ written: false });
  });
});
