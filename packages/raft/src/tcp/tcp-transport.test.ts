import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import { nodeDisk, silentLogger, systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry } from '../core/entry.js';
import { type AppendRequest, type PeerMessage, type NodeId } from '../core/types.js';
import { PeerRegistry } from '../log/peer-registry.js';
import { encodeHead } from './codec.js';
import { dial, type Connection } from './connection.js';
import { frameKind, newFrame, sealFrame } from './frame.js';
import {
  decodeResponse,
  encodeResponse,
  encodeHello,
  encodeReplicaState,
  type HelloResponse,
  type Identity,
} from './hello.js';
import { TcpTransport, type TcpTransportOptions } from './tcp-transport.js';

const closers: (() => Promise<void> | void)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

interface Node {
  readonly transport: TcpTransport;
  readonly received: PeerMessage[];
  /** `+1` connected to node 1, `-1` lost it. */
  readonly events: string[];
  readonly replicaStates: boolean[];
  term: number;
}

/** A new book on a disk of its own; `directory` brings an old one back. */
async function openPeerRegistry(
  nodeId: NodeId,
  peers: ReadonlyMap<NodeId, string>,
  directory = mkdtempSync(join(tmpdir(), 'raftmq-book-')),
): Promise<PeerRegistry> {
  const peerRegistry = await PeerRegistry.open({
    disk: nodeDisk,
    directory,
    logger: silentLogger,
    mustExist: false,
    peers: [...peers.keys()].filter((peer) => peer !== nodeId),
    incarnation: () => basename(directory),
    session: `session ${sessions++}`,
    onFailure: (error) => {
      throw error;
    },
  });
  closers.push(async () => {
    await peerRegistry.close();
    rmSync(directory, { recursive: true, force: true });
  });
  return peerRegistry;
}
let sessions = 0;

async function startNode(
  nodeId: NodeId,
  peers: Map<NodeId, string>,
  options: Partial<TcpTransportOptions> = {},
): Promise<Node> {
  const transport = new TcpTransport({
    cluster: 'c',
    group: 'g',
    nodeId,
    peerRegistry: await openPeerRegistry(nodeId, peers),
    hasLog: () => false,
    host: '127.0.0.1',
    port: 0,
    peers,
    logger: silentLogger,
    ...options,
  });
  const node: Node = { transport, received: [], events: [], replicaStates: [], term: 1 };
  await transport.start({
    term: () => node.term,
    received: (message) => void node.received.push(message),
    peerConnected: (peer) => void node.events.push(`+${peer}`),
    peerLost: (peer) => void node.events.push(`-${peer}`),
    replicaState: (participates) => void node.replicaStates.push(participates),
  });
  closers.push(() => transport.stop());
  return node;
}

/** Two nodes that know each other, connected. */
async function startPair(
  options: Partial<TcpTransportOptions> = {},
): Promise<{ a: Node; b: Node; addresses: Map<NodeId, string>[] }> {
  const addresses = [new Map<NodeId, string>(), new Map<NodeId, string>()];
  // Node 0 dials nothing until it learns the address: a guessed port could belong to another process.
  const b = await startNode(1, addresses[1]!.set(0, '127.0.0.1:1'), options);
  const a = await startNode(0, addresses[0]!.set(1, address(b)), options);
  addresses[1]!.set(0, address(a));
  await waitFor(() => a.transport.isConnected(1) && b.transport.isConnected(0), 'both connected');
  return { a, b, addresses };
}

const address = (node: Node): string => `127.0.0.1:${node.transport.port}`;

const vote = (from: NodeId, to: NodeId, term: number): PeerMessage => ({
  kind: 'vote-response',
  from,
  to,
  term,
  pre: false,
  granted: true,
  logUnverified: false,
  wallMs: 0,
});

function append(index: number, payloadBytes: number): AppendRequest {
  const frame = Buffer.alloc(ENTRY_HEADER_SIZE_BYTES + payloadBytes, index);
  const sealed = sealEntry(frame, {
    index,
    term: 1,
    position: index,
    type: entryType.records,
    storeTimestampMs: 1,
    recordCount: 1,
  });
  return {
    kind: 'append-request',
    from: 0,
    to: 1,
    term: 1,
    prevIndex: index - 1,
    prevTerm: 1,
    commitIndex: 0,
    sentAtMs: 1,
    readRound: 0,
    needsInstall: false,
    wallMs: 0,
    sentBytes: 0,
    entries: [sealed],
  };
}

describe('two replicas', () => {
  test('exchange messages in order, large entries too', async () => {
    const { a, b } = await startPair();
    const sent = Array.from({ length: 40 }, (_, i) => append(i + 1, i === 20 ? 9_000_000 : 3_000));
    for (const message of sent) a.transport.send(message);
    b.transport.send(vote(1, 0, 5));
    await waitFor(() => b.received.length === 40 && a.received.length === 1, 'all arrived');
    expect(a.received).toEqual([vote(1, 0, 5)]);
    expect(b.received.map((message) => (message as AppendRequest).entries[0]!.index)).toEqual(
      sent.map((_, i) => i + 1),
    );
    expect(
      (b.received[20] as AppendRequest).entries[0]!.frame.equals(sent[20]!.entries[0]!.frame),
    ).toBe(true);
    expect(a.transport.probes.get(1)).toMatchObject({ sentMessages: 40, connects: 1, refused: 0 });
    expect(b.transport.probes.get(0)?.receivedBytes).toBe(a.transport.probes.get(1)?.sentBytes);
  });

  test('know the newest version that both support, while they are connected', async () => {
    const { a, b, addresses } = await startPair({ versions: () => ({ min: 1, max: 3 }) });
    expect([a.transport.versionOf(1), b.transport.versionOf(0)]).toEqual([3, 3]);
    await b.transport.stop();
    await waitFor(() => a.events.includes('-1'), 'a heard of it');
    expect([a.transport.versionOf(1), a.transport.versionOf(2)]).toEqual([null, null]);
    const older = await startNode(1, addresses[1]!, { versions: () => ({ min: 1, max: 2 }) });
    addresses[0]!.set(1, address(older));
    await waitFor(
      () => a.transport.isConnected(1) && older.transport.isConnected(0),
      'connected again',
    );
    expect([a.transport.versionOf(1), older.transport.versionOf(0)]).toEqual([2, 2]);
  });

  test('detect a disconnect at once, drop messages meanwhile, and reconnect', async () => {
    const { a, b, addresses } = await startPair();
    await b.transport.stop();
    await waitFor(() => a.events.includes('-1'), 'a heard of it');
    expect(a.transport.isConnected(1)).toBe(false);
    a.transport.send(vote(0, 1, 1));
    expect(a.transport.probes.get(1)?.droppedNotConnected).toBe(1);
    const again = await startNode(1, addresses[1]!);
    addresses[0]!.set(1, address(again));
    await waitFor(
      () => a.transport.isConnected(1) && again.transport.isConnected(0),
      'connected again',
    );
    expect(a.events).toEqual(['+1', '-1', '+1']);
    a.transport.send(vote(0, 1, 2));
    await waitFor(() => again.received.length === 1, 'the message arrived');
    expect(again.received).toEqual([vote(0, 1, 2)]);
  });

  test('drop what a peer does not read, within the memory cap', async () => {
    const stalledPeer = await startStalledPeer();
    const a = await startNode(0, new Map([[1, stalledPeer]]), {
      limits: { pendingBytesMax: 1_000_000 },
    });
    await waitFor(() => a.transport.isConnected(1), 'connected');
    const probe = a.transport.probes.get(1)!;
    const message = append(1, 100_000);
    // The kernels at both ends take some megabytes before anything has to wait here.
    for (let i = 0; i < 1_000 && probe.droppedOverCap === 0; i++) a.transport.send(message);
    expect(probe.sentMessages).toBeGreaterThan(9);
    expect(probe.droppedOverCap).toBe(1);
    for (let i = 0; i < 10; i++) a.transport.send(message);
    expect(probe.droppedOverCap).toBe(11);
    expect(a.transport.isConnected(1)).toBe(true);
  });

  test('drop a silent peer, and no other', async () => {
    const limits = { keepaliveMs: 200 };
    const live = await startNode(2, new Map([[0, '127.0.0.1:1']]), { limits });
    const peers = new Map([
      [1, await startStalledPeer()],
      [2, address(live)],
    ]);
    const a = await startNode(0, peers, { limits });
    await waitFor(() => a.events.filter((event) => event === '-1').length === 2, 'given up twice');
    expect(a.transport.probes.get(2)?.connects).toBe(1);
    expect(a.transport.isConnected(2)).toBe(true);
  });
});

const accepted: HelloResponse = {
  refused: '',
  permanent: false,
  incarnation: 'disk-1',
  session: 's',
  version: 1,
  known: true,
  hasLog: false,
};

/** A node 1 that accepts every hello, and then neither reads nor speaks. */
async function startStalledPeer(): Promise<string> {
  const server = createServer((socket) => {
    socket.once('data', () => {
      socket.write(encodeResponse(accepted));
      socket.pause();
    });
    socket.on('error', () => undefined);
    closers.push(() => void socket.destroy());
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  closers.push(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A peer that does what the test wants. */
interface UnknownPeer {
  readonly connection: Connection;
  readonly responses: HelloResponse[];
  /** Why it was closed; undefined while open. */
  readonly end: () => Error | null | undefined;
}

function unknownPeer(node: Node, keepaliveMs = 2_000): UnknownPeer {
  const connection = dial(address(node), { clock: systemClock, keepaliveMs });
  closers.push(() => connection.destroy());
  const responses: HelloResponse[] = [];
  let end: Error | null | undefined;
  connection.listen({
    frame: (kind, control) => void responses.push(decodeResponse(kind, control)),
    closed: (failure) => (end = failure),
  });
  return { connection, responses, end: () => end };
}

const peer: Identity = {
  cluster: 'c',
  group: 'g',
  nodeId: 1,
  incarnation: 'disk-1',
  session: 's1',
  admittedAt: 0,
  starts: 1,
  clientAddress: '',
};
/** Knows a node 1 that never listens. */
const startSingle = (options: Partial<TcpTransportOptions> = {}): Promise<Node> =>
  startNode(0, new Map([[1, '127.0.0.1:1']]), options);

test('silent connections from its own address neither keep out a peer nor displace it', async () => {
  // No connection times out, so only an eviction frees a place.
  const node = await startSingle({ limits: { helloTimeoutMs: 600_000, keepaliveMs: 600_000 } });
  const flood = async (): Promise<void> => {
    const silent: UnknownPeer[] = [];
    for (let count = 0; count < 100; count++) silent.push(unknownPeer(node, 600_000));
    const open = (): number => silent.filter(({ end }) => end() === undefined).length;
    await waitFor(() => open() === 64, 'the oldest are closed');
  };
  await flood();
  const { connection, responses, end } = unknownPeer(node, 600_000);
  connection.send(encodeHello(peer, 0), []);
  await waitFor(() => responses.length > 0 || end() !== undefined, 'a response');
  expect(responses).toMatchObject([{ refused: '' }]);
  await flood();
  connection.send(encodeHead(vote(1, 0, 1)), []);
  await waitFor(() => node.received.length === 1, 'the peer is still connected');
  expect(node.transport.portMetric().read()).toContainEqual({
    labels: { reason: 'connections' },
    value: 136,
  });
});

describe('a hello is refused with the reason, and no message behind it is read:', () => {
  test.each([
    ['cluster', { ...peer, cluster: 'other' }, 0, 'this is cluster "c", not "other"'],
    ['group', { ...peer, group: 'other' }, 0, 'this is group "g", not "other"'],
    ['called node', peer, 2, 'this is node 0, not 2'],
    ['own node id', { ...peer, nodeId: 0 }, 0, 'two processes have the same node id'],
    ['unknown node', { ...peer, nodeId: 7 }, 0, 'node 7 is not in the peers list'],
    ['no session', { ...peer, session: '' }, 0, 'session is empty'],
    ['long session', { ...peer, session: 's'.repeat(65) }, 0, 'longer than 64 bytes'],
    ['long incarnation', { ...peer, incarnation: 'ä'.repeat(33) }, 0, 'longer than 64 bytes'],
  ])('%s', async (_name, identity, to, reason) => {
    const node = await startSingle();
    const { connection, responses, end } = unknownPeer(node);
    connection.send(encodeHello(identity, to), []);
    connection.send(encodeHead(vote(identity.nodeId, 0, 9)), []);
    await waitFor(() => end() !== undefined, 'closed');
    expect(responses).toEqual([
      expect.objectContaining({ refused: expect.stringContaining(reason) }),
    ]);
    expect(end()?.message).toContain(reason);
    expect(node.received).toEqual([]);
    expect(node.transport.refusedUnknownPeers).toBe(1);
  });

  test('a second process with the same node id, while the first one lives', async () => {
    const node = await startSingle();
    const first = unknownPeer(node);
    first.connection.send(encodeHello(peer, 0), []);
    await waitFor(() => first.responses.length === 1, 'accepted');
    const second = unknownPeer(node);
    second.connection.send(encodeHello({ ...peer, session: 's2' }, 0), []);
    await waitFor(() => second.end() !== undefined, 'closed');
    expect(second.responses[0]?.refused).toContain('another process with node id 1');
    first.connection.send(encodeHead(vote(1, 0, 1)), []);
    await waitFor(() => node.received.length === 1, 'the first one goes on');
  });
});

test('the same process may reconnect, and its newer connection is used', async () => {
  const node = await startSingle();
  const first = unknownPeer(node);
  first.connection.send(encodeHello(peer, 0), []);
  await waitFor(() => first.responses.length === 1, 'accepted');
  const second = unknownPeer(node);
  second.connection.send(encodeHello(peer, 0), []);
  await waitFor(
    () => second.responses.length === 1 && first.end() !== undefined,
    'the first one is closed',
  );
  second.connection.send(encodeHead(vote(1, 0, 1)), []);
  await waitFor(() => node.received.length === 1, 'the message arrived');
});

describe('a connection is closed at', () => {
  const corrupted = (): Buffer => {
    const message = append(1, 50);
    const body = Buffer.from(message.entries[0]!.frame);
    body[body.length - 1]! ^= 1;
    return Buffer.concat([encodeHead({ ...message, from: 1, to: 0 }), body]);
  };
  test.each([
    ['bytes that are not a frame', Buffer.alloc(40, 'GET / HTTP/1.1'), /not a raft frame/],
    [
      'a message in the name of another',
      encodeHead(vote(2, 0, 1)),
      /from 2 to 0 on the connection of node 1/,
    ],
    ['an absurd term', encodeHead(vote(1, 0, 2 ** 25 + 2)), /term 33554434 is implausibly high/],
    ['a message of a newer version', sealFrame(newFrame(77, 8, 0)), /VERSION_UNSUPPORTED: .*newer/],
    ['a damaged entry', corrupted(), /entry 1 is damaged/],
    ['a frame over the limit', newFrame(18, 60, 2_000_000), /2000000 bytes is over the limit/],
  ])('%s', async (_name, frame, reason) => {
    const node = await startSingle({ limits: { bodySizeBytesMax: 1_000_000 } });
    const { connection, responses, end } = unknownPeer(node);
    connection.send(encodeHello(peer, 0), []);
    await waitFor(() => responses.length === 1, 'accepted');
    connection.send(frame, []);
    connection.send(encodeHead(vote(1, 0, 1)), []);
    await waitFor(() => end() !== undefined, 'closed');
    expect(end()?.message).toMatch(reason);
    expect(node.received).toEqual([]);
  });

  test('no term, however high, when the replica has none of its own', async () => {
    const node = await startSingle();
    node.term = 0;
    const { connection, responses } = unknownPeer(node);
    connection.send(encodeHello(peer, 0), []);
    await waitFor(() => responses.length === 1, 'accepted');
    connection.send(encodeHead(vote(1, 0, 2 ** 30)), []);
    await waitFor(() => node.received.length === 1, 'the message arrived');
  });

  test('a message before the hello, and silence', async () => {
    const node = await startSingle();
    const early = unknownPeer(node);
    early.connection.send(encodeHead(vote(1, 0, 1)), []);
    const silent = unknownPeer(await startSingle({ limits: { helloTimeoutMs: 50 } }));
    await waitFor(() => early.end() !== undefined && silent.end() !== undefined, 'both closed');
    expect(early.end()?.message).toContain('not a hello');
    expect(silent.end()?.message).toContain('handshake timed out');
    expect(node.received).toEqual([]);
  });
});

test('a new session of a peer closes the connection to its old process', async () => {
  // Node 1 does not call back, so that only our own connection to it stands.
  const old = await startNode(1, new Map([[0, '127.0.0.1:1']]));
  const node = await startNode(0, new Map([[1, address(old)]]));
  await waitFor(() => node.transport.isConnected(1), 'connected');
  const restarted = unknownPeer(node);
  restarted.connection.send(encodeHello({ ...peer, session: 'after the restart' }, 0), []);
  await waitFor(
    () => node.events.length >= 2 && restarted.responses.length === 1,
    'the old connection is left',
  );
  expect(node.events.slice(0, 2)).toEqual(['+1', '-1']);
  expect(restarted.responses.map((response) => response.refused)).toEqual(['']);
});

test('peers exchange their client addresses', async () => {
  const notifications: string[] = [];
  const listen = {
    clientAddressOf: (id: NodeId, at: string) => void notifications.push(`${id} ${at}`),
  };
  const { a } = await startPair({ ...listen, clientAddress: () => 'mq.example.org:443' });
  expect(notifications.sort()).toEqual(['0 mq.example.org:443', '1 mq.example.org:443']);
  await a.transport.stop();
});

describe('replica identity (R22):', () => {
  const hello = async (node: Node, peerEpoch: Partial<Identity>): Promise<HelloResponse> => {
    const { connection, responses, end } = unknownPeer(node);
    connection.send(encodeHello({ ...peer, ...peerEpoch }, 0), []);
    await waitFor(() => responses.length === 1, 'the response');
    connection.close();
    await waitFor(() => end() !== undefined, 'gone');
    return responses[0]!;
  };

  test('another data directory with the same node id is accepted, and notified of the mismatch', async () => {
    const node = await startSingle();
    expect(await hello(node, {})).toMatchObject({ refused: '', known: true, hasLog: false });
    const other = { incarnation: 'disk-new', session: 's2' };
    expect(await hello(node, other)).toMatchObject({ refused: '', known: false });
    expect(await hello(node, { ...other, admittedAt: 7 })).toMatchObject({ known: true });
    expect(await hello(node, { session: 's3', starts: 9 })).toMatchObject({ known: false });
  });

  test('an admission announced over an open connection counts for the next hello', async () => {
    const node = await startSingle();
    await hello(node, {});
    const { connection, responses } = unknownPeer(node);
    const other = { ...peer, incarnation: 'disk-new', session: 's2' };
    connection.send(encodeHello(other, 0), []);
    await waitFor(() => responses.length === 1, 'the response');
    expect(responses[0]!.known).toBe(false);
    connection.send(encodeReplicaState(12), []);
    connection.send(encodeHead(vote(1, 0, 1)), []);
    await waitFor(() => node.received.length === 1, 'both were read');
    connection.close();
    expect(await hello(node, {})).toMatchObject({ known: false });
  });

  test('a hello that an admission has overtaken is repeated', async () => {
    let beforeResponse = (): unknown => null;
    const { a, addresses } = await startPair({ hasLog: () => (beforeResponse(), true) });
    await a.transport.stop();
    const peerRegistry = await openPeerRegistry(0, addresses[0]!);
    beforeResponse = () => peerRegistry.participates || peerRegistry.admitted(12);
    const replaced = await startNode(0, addresses[0]!, { peerRegistry });
    await waitFor(() => replaced.transport.isConnected(1), 'it is connected');
    expect(peerRegistry.participates).toBe(true);
  });

  test('two new replicas take part when they know each other', async () => {
    const { a, b } = await startPair();
    await waitFor(
      () => a.replicaStates.length === 1 && b.replicaStates.length === 1,
      'both take part',
    );
    expect([...a.replicaStates, ...b.replicaStates]).toEqual([true, true]);
  });

  test('a new replica among others that have a log does not take part by itself', async () => {
    const { a, b } = await startPair({ hasLog: () => true });
    expect([...a.replicaStates, ...b.replicaStates]).toEqual([]);
  });
});

describe('a hostile witness', () => {
  const versions = { min: 12, max: 12 };

  /** Replica 0 with the witness 1. `responses` are what the witness says to each hello. */
  async function startWithWitness(responses: Partial<HelloResponse>[] = [], isVoter = true) {
    const sockets: Socket[] = [];
    const server = createServer((socket) => {
      const accepted = { refused: '', permanent: false, known: true, hasLog: false, version: 12 };
      const response = {
        ...accepted,
        incarnation: 'i',
        session: peer.session,
        ...responses.shift(),
      };
      socket
        .on('error', () => undefined)
        .resume()
        .write(encodeResponse(response));
      sockets.push(socket);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    closers.push(() => void server.close());
    const asked: boolean[] = [];
    const dismissals: string[] = [];
    const peerRegistry = await openPeerRegistry(0, new Map());
    const node = await startNode(0, new Map(), {
      peerRegistry,
      versions: () => versions,
      guard: { sign: () => ({ signature: '', witnessSignature: '' }), check: () => 'witness' },
      reporter: (stopsVoting) => (asked.push(stopsVoting), Promise.resolve('own')),
      isWitnessReport: (report) => report === 'witness',
      onDismissed: (reason) => void dismissals.push(reason),
    });
    const members = [{ id: 0, address: address(node), voter: true }];
    const witness = {
      id: 1,
      address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
      voter: isVoter,
    };
    const membership = { index: 1, members, removed: [], witness, before: null };
    node.transport.follow({
      members,
      membership,
      lastTerm: 1,
      lastIndex: 1,
      isRemoved: () => false,
    });
    const call = async (...frames: Buffer[]) => {
      const caller = unknownPeer(node);
      caller.connection.send(encodeHello({ ...peer, versions }, 0), []);
      await waitFor(() => caller.responses.length > 0, 'a response');
      expect(caller.responses[0]!.refused).toBe('');
      for (const frame of frames) caller.connection.send(frame, []);
      return caller;
    };
    return { node, call, asked, dismissals, sockets, peerRegistry };
  }

  function reportFrame(kind: number, id: number, rest: Buffer): Buffer {
    const frame = newFrame(kind, 8 + rest.length, 0);
    rest.copy(frame, frame.writeBigUInt64BE(BigInt(id), 16));
    return sealFrame(frame);
  }

  const allowed =
    /^(alive|goodbye|hello|replicaState|report|reportRequest|(vote|witness)-response)$/;
  test.each(Object.entries(frameKind).filter(([name]) => !allowed.test(name)))(
    'cannot send %s',
    async (_name, kind) => {
      const { node, call } = await startWithWitness();
      const { end } = await call(sealFrame(newFrame(kind, 0, 0)));
      await waitFor(() => end() !== undefined, 'closed');
      expect(end()?.message).toContain('a witness may only vote');
      expect(node.received).toEqual([]);
    },
  );

  test('gets the report of a replica, but cannot stop its voting', async () => {
    const { call, asked } = await startWithWitness();
    const { end } = await call(
      ...[0, 1].map((stops) => reportFrame(frameKind.reportRequest, 1, Buffer.of(stops))),
    );
    await waitFor(() => end() !== undefined, 'closed');
    expect(end()?.message).toContain('asked a replica to stop voting');
    expect(asked).toEqual([false]);
  });

  test('cannot report as a replica', async () => {
    const { node, call } = await startWithWitness();
    const { connection } = await call();
    await waitFor(() => node.transport.isConnected(1), 'connected');
    const reports = ['witness', 'replica'].map((text, index) => {
      const report = node.transport.askReport(1, false);
      const rest = Buffer.concat([Buffer.of(0, text.length), Buffer.from(text)]);
      connection.send(reportFrame(frameKind.report, index + 1, rest), []);
      return report;
    });
    expect(await Promise.all(reports)).toEqual(['witness', null]);
  });

  test('cannot set group time, or lead a replica toward another epoch', async () => {
    const { node, call } = await startWithWitness();
    node.term = 100_001;
    const honest = [vote(1, 0, 100_001), { ...vote(1, 0, 100_002), pre: true }];
    const hostile = [vote(1, 0, 100_002), { ...vote(1, 0, 1), wallMs: 5 }];
    await call(...[...hostile, ...honest].map((message) => encodeHead(message)));
    await waitFor(() => node.received.length >= honest.length, 'the honest votes');
    expect(node.received).toEqual(honest);
  });

  test('cannot remove a running replica, or make it recover', async () => {
    const lies = [{ known: false }, { refused: 'removed', permanent: true, isExcluded: true }];
    const { node, dismissals, sockets } = await startWithWitness([{}, ...lies]);
    await waitFor(() => node.transport.isConnected(1), 'connected');
    sockets[0]!.destroy();
    await waitFor(() => node.events.length === 3, 'connected again');
    expect({ dismissals, states: node.replicaStates, dials: sockets.length }).toEqual({
      dismissals: [],
      states: [],
      dials: 4,
    });
  });

  test('gets no messages while it joins and does not know the replica, until an admission', async () => {
    const { node, peerRegistry } = await startWithWitness([{ known: false }], false);
    await waitFor(() => node.transport.connectedIds.includes(1), 'it has responded');
    expect(node.transport.isConnected(1)).toBe(false);
    await peerRegistry.admitted(12);
    await waitFor(() => node.transport.isConnected(1), 'the hello is repeated');
  });

  test('is believed at the first contact, when the data directory may be outdated', async () => {
    const { node } = await startWithWitness([{ known: false }]);
    await waitFor(() => node.transport.isConnected(1), 'connected');
    expect(node.replicaStates).toEqual([false]);
  });
});
