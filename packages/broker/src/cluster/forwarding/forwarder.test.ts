import { describe, expect, it, jest } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  decodeCallBundle,
  encodeBundledResults,
  encodeReceiveDeliveryTimestamp,
  encodeStatusResponse,
  OK_STATUS,
  statusCode,
} from '@raftmq/protocol';
import { RpcError, type CallSettings, type RpcChannel } from '@raftmq/rpc';
import {
  callContext,
  ApiFixture,
  FakeWriter,
  type ApiFixtureOptions,
} from '../../testing/api-fixture.js';
import { apiCall, type ApiCall } from './api-call.js';
import { settle } from '../../testing/single-node.js';

const replicas = [0, 1, 2].map((nodeId) => ({ nodeId, host: `10.0.0.${nodeId}`, port: 8081 }));
const request = Buffer.from('the same bytes');
const ok = encodeStatusResponse(OK_STATUS);
const refused = encodeStatusResponse({ code: statusCode.HA_NOT_AVAILABLE, message: 'not me' });
const unavailable = (): RpcError => new RpcError('UNAVAILABLE', 'connection refused');

interface RecordedCall {
  readonly address: string;
  readonly path: string;
  readonly request: Buffer;
  readonly settings: CallSettings;
}

/** Responses by address: a value, a failure, or a promise of one. */
class FakePeers {
  readonly calls: RecordedCall[] = [];
  responses = new Map<string, (recorded: RecordedCall) => Promise<Buffer>>();
  streams = new Map<string, (recorded: RecordedCall) => AsyncIterable<Buffer>>();

  channel(address: string): RpcChannel {
    return {
      unary: (path: string, bytes: Buffer, settings: CallSettings) => {
        const recorded = { address, path, request: bytes, settings };
        this.calls.push(recorded);
        return this.responses.get(address)!(recorded);
      },
      serverStream: (path: string, bytes: Buffer, settings: CallSettings) => {
        const recorded = { address, path, request: bytes, settings };
        this.calls.push(recorded);
        return this.streams.get(address)!(recorded);
      },
    } as unknown as RpcChannel;
  }
}

let api: ApiFixture;
let peers: FakePeers;
async function make(options: ApiFixtureOptions = {}): Promise<void> {
  peers = new FakePeers();
  api = await ApiFixture.start({
    ...options,
    replicas,
    channel: (address) => peers.channel(address),
  });
}

function call(
  headers: Record<string, string> = { 'x-mq-client-id': 'c', authorization: 'secret' },
  deadlineMs: number | null = null,
  signal?: AbortSignal,
): ApiCall {
  return apiCall(callContext('/p/M', headers, deadlineMs, signal), api.clock, 60_000);
}
const local = (): Promise<Buffer> => Promise.reject(new MqError('HA_NOT_AVAILABLE'));
const unary = (of: ApiCall = call(), atLeader = local) =>
  api.services.forwarder.unary(of, request, 'broker-a', atLeader);
const lost = 'no leader of group broker-a responded in time';

describe('a unary call', () => {
  it('does not wait behind long polls, which go to a new leader over several turns', async () => {
    await make();
    api.follow(null);
    peers.responses.set('10.0.0.1:8081', () => Promise.resolve(ok));
    const polls = Array.from({ length: 100 }, () => unary({ ...call(), isPoll: true }));
    await settle();
    api.follow(1, 3);
    await settle();
    const inFirstTurn = peers.calls.length;
    expect(inFirstTurn).toBeLessThanOrEqual(32);
    expect(await unary()).toEqual(ok);
    expect([peers.calls.length, api.services.forwarder.inFlight]).toEqual([
      inFirstTurn + 1,
      100 - inFirstTurn,
    ]);
    for (let turn = 0; turn < 4; turn++) await api.clock.advance(50);
    expect(await Promise.all(polls)).toEqual(polls.map(() => ok));
  });

  it('that takes leases is canceled at the leader when its client leaves', async () => {
    await make();
    api.follow(1);
    peers.responses.set(
      '10.0.0.1:8081',
      ({ settings }) =>
        new Promise((_, reject) =>
          settings.signal!.addEventListener('abort', () => reject(new RpcError('CANCELLED', ''))),
        ),
    );
    const client = new AbortController();
    const poll = { ...call({}, null, client.signal), isPoll: true, takesLeases: true };
    const outcome = unary(poll).catch(String);
    await settle();
    client.abort();
    await api.clock.advance(100);
    expect([peers.calls.length, api.services.forwarder.inFlight]).toEqual([1, 0]);
    expect(await outcome).toContain('the client has disconnected');
  });

  it("counts for its user's share until it fails", async () => {
    await make({ maxInflightForwards: 32, forwardHoldMs: 100 });
    api.follow(null);
    const as = (userName: string) =>
      unary({ ...call(), caller: { ...call().caller, userName, isChecked: true } }).catch(String);
    const held = Array.from({ length: 30 }, () => as('a'));
    await settle();
    const more = [as('a'), as('b')];
    await api.clock.advance(200);
    await Promise.all(held);
    expect(await more[0]).toContain('user a has 30 requests');
    expect(await more[1]).toContain(lost);
    expect(api.services.forwarder.userShares.heldBy('a')).toBe(0);
  });

  it('is authorized again when it has waited, also by a replica that now leads', async () => {
    await make();
    api.follow(null);
    let refusal = new MqError('HA_NOT_AVAILABLE', 'outdated users');
    const reauthorize = (): void => {
      throw refusal;
    };
    const atLeader = jest.fn(() => Promise.resolve(ok));
    const held = { ...call(), caller: { ...call().caller, reauthorize } };
    const outcome = unary(held, atLeader).catch(String);
    api.lead();
    await api.clock.advance(100);
    refusal = new MqError('UNAUTHORIZED', 'deleted user');
    await api.clock.advance(100);
    expect(await outcome).toContain('deleted user');
    expect(atLeader).not.toHaveBeenCalled();
  });

  it('beyond the share waits for its turn if it is an offset query', async () => {
    await make({ maxInflightForwards: 32 });
    api.follow(1);
    const responders: ((response: Buffer) => void)[] = [];
    peers.responses.set('10.0.0.1:8081', () => new Promise((resolve) => responders.push(resolve)));
    const method = 'QUERY_CONSUMER_OFFSET';
    const caller = { ...call().caller, userName: 'a', isChecked: true, method };
    const all = Array.from({ length: 40 }, () => unary({ ...call(), caller }).catch(String));
    await settle();
    expect(api.services.forwarder.inFlight).toBe(31);
    peers.responses.set('10.0.0.1:8081', () => Promise.resolve(ok));
    for (const respond of responders) respond(ok);
    await settle();
    await api.clock.advance(0);
    expect(new Set(await Promise.all(all))).toEqual(new Set([ok]));
    expect(api.services.forwarder.userShares.heldBy('a')).toBe(0);
  });

  it('that is a long poll goes to the new leader, however long it has waited at the old one', async () => {
    await make({ forwardHoldMs: 100 });
    api.follow(1);
    let fail!: (error: Error) => void;
    peers.responses.set('10.0.0.1:8081', () => new Promise((_, reject) => (fail = reject)));
    const result = unary({ ...call(), isPoll: true }).catch(String);
    await api.clock.advance(200);
    peers.responses.set('10.0.0.1:8081', () => Promise.resolve(ok));
    fail(new RpcError('UNAVAILABLE', 'not the leader'));
    await settle();
    await api.clock.advance(100);
    expect(await result).toBe(ok);
  });

  it('is handled locally by a writable leader', async () => {
    await make();
    expect(await unary(call(), () => Promise.resolve(ok))).toBe(ok);
    expect(peers.calls).toEqual([]);
  });

  it('goes to the leader with the same bytes, the headers of the client, and a count of hops', async () => {
    await make();
    api.follow(1);
    peers.responses.set('10.0.0.1:8081', () => Promise.resolve(ok));
    expect(await unary()).toBe(ok);
    expect(peers.calls).toHaveLength(1);
    const { path, request: sent, settings } = peers.calls[0]!;
    expect([path, sent]).toEqual(['/p/M', request]);
    expect(settings.headers).toEqual({
      'x-mq-client-id': 'c',
      'x-raftmq-user': INTERNAL_CALLER.identity,
      'x-raftmq-forwarded': '1',
      'x-raftmq-group': 'broker-a',
      'x-raftmq-peer': '10.0.0.9:5',
      'x-raftmq-age-ms': '0',
    });
    expect(settings.deadlineMs).toBe(api.clock.wallMs() + 60_000 - 50);
  });

  it('reports how long the call was held, which the leader adds to its own time', async () => {
    await make();
    api.follow(null);
    const response = unary();
    await api.clock.advance(300);
    api.follow(1);
    peers.responses.set('10.0.0.1:8081', () => Promise.resolve(ok));
    await api.clock.advance(100);
    expect(await response).toBe(ok);
    const forwarded = call({ ...peers.calls[0]!.settings.headers });
    const heldMs = api.clock.monotonicMs() - forwarded.receivedAtMs;
    expect(heldMs).toBeGreaterThanOrEqual(300);
    expect(heldMs).toBeLessThanOrEqual(400);
  });

  it('makes one hop and no more', async () => {
    await make();
    api.follow(1);
    await expect(
      unary(call({ 'x-mq-client-id': 'c', 'x-raftmq-forwarded': '1' })),
    ).rejects.toMatchObject({ code: 'HA_NOT_AVAILABLE' });
    expect(peers.calls).toEqual([]);
  });

  it('waits for a leader that is elected, and then for it to become writable', async () => {
    await make();
    api.follow(null);
    const response = unary(call(), () => Promise.resolve(ok));
    await api.clock.advance(300);
    api.messaging.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: false });
    await api.clock.advance(300);
    api.lead();
    await api.clock.advance(60);
    expect(await response).toBe(ok);
    expect(api.services.forwarder.counts.held).toBe(1);
  });

  it.each([
    ['cannot be reached', () => Promise.reject(unavailable())],
    ['does not lead any more', () => Promise.resolve(refused)],
  ])('tries again when the leader %s, and finds the next one', async (_, first) => {
    await make();
    api.follow(1);
    peers.responses.set('10.0.0.1:8081', first);
    peers.responses.set('10.0.0.2:8081', () => Promise.resolve(ok));
    const response = unary();
    await api.clock.advance(120);
    api.follow(2, 3);
    await api.clock.advance(60);
    expect(await response).toBe(ok);
    expect(peers.calls.map((recorded) => recorded.address).at(-1)).toBe('10.0.0.2:8081');
  });

  it('cancels a call to an unresponsive deposed leader after a grace period', async () => {
    await make();
    api.follow(1);
    peers.responses.set(
      '10.0.0.1:8081',
      ({ settings }) =>
        new Promise((_, reject) => {
          settings.signal!.addEventListener('abort', () =>
            reject(new RpcError('CANCELLED', 'cancelled')),
          );
        }),
    );
    peers.responses.set('10.0.0.2:8081', () => Promise.resolve(ok));
    const response = unary();
    await api.clock.advance(1_000);
    api.follow(2, 3);
    await api.clock.advance(200);
    expect(peers.calls).toHaveLength(1);
    await api.clock.advance(300);
    expect(await response).toBe(ok);
    expect(peers.calls.map((recorded) => recorded.address)).toEqual([
      '10.0.0.1:8081',
      '10.0.0.2:8081',
    ]);
  });

  it('looks up the leader again when it does not respond', async () => {
    await make();
    api.follow(1);
    const suspect = jest.spyOn(api.services.directory, 'suspect');
    peers.responses.set('10.0.0.1:8081', () => new Promise(() => undefined));
    void unary();
    await api.clock.advance(400);
    expect(suspect).not.toHaveBeenCalled();
    await api.clock.advance(200);
    expect(suspect).toHaveBeenCalledWith('broker-a');
  });

  it('moves on when leadership is lost here, and responds locally when leadership is gained', async () => {
    await make();
    peers.responses.set('10.0.0.1:8081', () => Promise.reject(unavailable()));
    let attempts = 0;
    const response = unary(call(), () => {
      attempts++;
      if (attempts > 1) return Promise.resolve(ok);
      api.follow(1);
      return local();
    });
    await api.clock.advance(100);
    expect(peers.calls.length).toBeGreaterThan(0);
    api.lead();
    await api.clock.advance(60);
    expect(await response).toBe(ok);
  });

  it('fails after the hold time, or earlier at the deadline of the call', async () => {
    await make({ forwardHoldMs: 1_000 });
    api.follow(null);
    const slow = unary();
    const fast = unary(call({ 'x-mq-client-id': 'c' }, api.clock.wallMs() + 300));
    const ends: string[] = [];
    slow.catch(() => ends.push('slow'));
    fast.catch(() => ends.push('fast'));
    await api.clock.advance(400);
    expect(ends).toEqual(['fast']);
    await api.clock.advance(800);
    await expect(slow).rejects.toThrow(lost);
    await expect(fast).rejects.toThrow(lost);
  });

  it('reports an unknown outcome when a leader took the call and no leader responded', async () => {
    await make({ forwardHoldMs: 300 });
    api.follow(1);
    const ends: unknown[] = [];
    const end = (error: unknown): unknown => ends.push((error as MqError).code);
    peers.responses.set('10.0.0.1:8081', () =>
      Promise.reject(new RpcError('UNAVAILABLE', 'connection refused', { neverBegun: true })),
    );
    unary().catch(end);
    await api.clock.advance(500);
    peers.responses.set('10.0.0.1:8081', () => Promise.reject(unavailable()));
    unary().catch(end);
    await api.clock.advance(500);
    let calls = 0;
    peers.responses.set('10.0.0.1:8081', () =>
      calls++ === 0
        ? Promise.reject(unavailable())
        : Promise.resolve(
            encodeStatusResponse({ code: statusCode.TOO_MANY_REQUESTS, message: '' }),
          ),
    );
    unary().catch(end);
    await api.clock.advance(500);
    expect(ends).toEqual(['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT', 'REQUEST_TIMEOUT']);
  });

  it('passes on no refusal of another protocol after an attempt was lost', async () => {
    await make({ forwardHoldMs: 200 });
    api.follow(1);
    const busy = Buffer.from('busy');
    const send = () => unary({ ...call(), isBusy: (response) => response === busy });
    let calls = 0;
    peers.responses.set('10.0.0.1:8081', () =>
      calls++ === 0 ? Promise.reject(unavailable()) : Promise.resolve(busy),
    );
    const afterLoss = send().catch((error: MqError) => error.code);
    await api.clock.advance(500);
    expect([await afterLoss, await send()]).toEqual(['REQUEST_TIMEOUT', busy]);
  });

  it('returns errors that are not retryable unchanged', async () => {
    await make();
    api.follow(1);
    peers.responses.set('10.0.0.1:8081', () =>
      Promise.reject(new RpcError('DEADLINE_EXCEEDED', 'late')),
    );
    await expect(unary()).rejects.toMatchObject({ code: 'REQUEST_TIMEOUT' });
    const full = encodeStatusResponse({ code: statusCode.TOO_MANY_REQUESTS, message: 'full' });
    peers.responses.set('10.0.0.1:8081', () => Promise.resolve(full));
    expect(await unary()).toBe(full);
  });

  it('refuses more waiting calls than the limit', async () => {
    await make({ maxInflightForwards: 2 });
    api.follow(null);
    const waiting = [unary(), unary()].map((held) => held.catch(() => 'gone'));
    await settle();
    await expect(unary()).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
    await api.clock.advance(6_000);
    expect(await Promise.all(waiting)).toEqual(['gone', 'gone']);
    expect(api.services.forwarder.inFlight).toBe(0);
  });

  it('holds nothing while the process stops', async () => {
    await make();
    api.follow(null);
    api.services.forwarder.drain();
    await expect(unary()).rejects.toThrow(lost);
  });
});

describe('a streaming call', () => {
  const parts = [ok, Buffer.from([0x12, 0x00]), encodeReceiveDeliveryTimestamp(5)];
  async function* streamOf(...of: readonly (Buffer | Error)[]): AsyncGenerator<Buffer> {
    for (const part of of) {
      if (!Buffer.isBuffer(part)) throw part;
      yield part;
    }
  }
  const stream = (writer: FakeWriter, of = call()) =>
    api.services.forwarder.stream(of, request, 'broker-a', writer, () =>
      local().then(() => undefined),
    );

  it('forwards every part unchanged', async () => {
    await make();
    api.follow(1);
    peers.streams.set('10.0.0.1:8081', () => streamOf(...parts));
    const writer = new FakeWriter();
    await stream(writer);
    expect(writer.written).toEqual(parts);
  });

  it('is retried at another replica if no part was forwarded yet', async () => {
    await make();
    api.follow(1);
    let attempt = 0;
    peers.streams.set('10.0.0.1:8081', () =>
      attempt++ === 0 ? streamOf(refused) : streamOf(unavailable()),
    );
    peers.streams.set('10.0.0.2:8081', () => streamOf(...parts));
    const writer = new FakeWriter();
    const done = stream(writer);
    await api.clock.advance(100);
    api.follow(2, 3);
    await api.clock.advance(60);
    await done;
    expect(attempt).toBeGreaterThan(1);
    expect(writer.written).toEqual(parts);
  });

  it('fails when it breaks in the middle', async () => {
    await make();
    api.follow(1);
    peers.streams.set('10.0.0.1:8081', () => streamOf(ok, unavailable()));
    const writer = new FakeWriter();
    await expect(stream(writer)).rejects.toMatchObject({ code: 'HA_NOT_AVAILABLE' });
    expect(writer.written).toEqual([ok]);
  });

  it('is canceled at the leader when the client disconnects', async () => {
    await make();
    api.follow(1);
    const client = new AbortController();
    let cancelled = false;
    peers.streams.set('10.0.0.1:8081', async function* ({ settings }) {
      yield ok;
      await new Promise<void>((resolve) =>
        settings.signal!.addEventListener('abort', () => resolve()),
      );
      cancelled = true;
      throw new RpcError('CANCELLED', 'cancelled');
    });
    const done = stream(new FakeWriter(), call({ 'x-mq-client-id': 'c' }, null, client.signal));
    await settle();
    client.abort();
    await done;
    expect(cancelled).toBe(true);
    expect(api.services.forwarder.inFlight).toBe(0);
  });
});

describe('bundled calls', () => {
  const leader = '10.0.0.1:8081';
  const bundled = (text: string, of: ApiCall = call()): Promise<string> =>
    api.services.forwarder.bundled(of, Buffer.from(text), 'broker-a', local).then(String, String);
  /** Responds to each call of a bundle with its request, the last call first. */
  async function* echo({ request: bytes }: RecordedCall): AsyncIterable<Buffer> {
    for (const [index, one] of [...decodeCallBundle(bytes).calls.entries()].reverse())
      yield encodeBundledResults([{ index, status: 0, content: one.request }]);
  }
  async function follow(options: ApiFixtureOptions = {}): Promise<void> {
    await make(options);
    api.follow(1);
    peers.responses.set(leader, (recorded) => Promise.resolve(recorded.request));
    peers.streams.set(leader, echo);
  }

  it('of one turn share a call, and each keeps its client and gets its own response', async () => {
    await follow();
    const other = call({ 'x-mq-client-id': 'd', 'x-mq-namespace': 'n' });
    const responses = [bundled('a'), bundled('b'), bundled('c', other)];
    expect(api.services.forwarder.inFlight).toBe(3);
    expect(await Promise.all(responses)).toEqual(['a', 'b', 'c']);
    expect(peers.calls).toHaveLength(1);
    const { path, calls } = decodeCallBundle(peers.calls[0]!.request);
    const common = {
      'x-raftmq-user': INTERNAL_CALLER.identity,
      'x-raftmq-forwarded': '1',
      'x-raftmq-group': 'broker-a',
      'x-raftmq-peer': '10.0.0.9:5',
    };
    expect(path).toBe('/p/M');
    expect(calls.map(({ headers }) => Object.fromEntries(headers))).toEqual([
      { ...common, 'x-mq-client-id': 'c' },
      { ...common, 'x-mq-client-id': 'c' },
      { ...common, 'x-mq-client-id': 'd', 'x-mq-namespace': 'n' },
    ]);
    await settle();
    expect(api.services.forwarder.inFlight).toBe(0);
  });

  it('are sent separately, and in order, if their deadlines or sizes are incompatible', async () => {
    await follow();
    const early = call(undefined, api.clock.wallMs() + 3_000);
    await Promise.all([
      bundled('a'),
      bundled('b', early),
      bundled('c'.repeat(300_000)),
      bundled('d'),
    ]);
    expect(peers.calls.map(({ request: bytes }) => String(bytes)[0])).toEqual(['a', 'b', 'c', 'd']);
    expect(peers.calls[1]!.settings.deadlineMs).toBe(early.deadlineMs - 50);
  });

  it('are sent in order, about 2 MiB per turn', async () => {
    await follow();
    const responses = [...'abcde'].map((letter) => bundled(letter.repeat(1024 * 1024)));
    for (const sent of ['ab', 'abcd', 'abcde']) {
      await new Promise(setImmediate);
      expect(peers.calls.map(({ request: bytes }) => String(bytes)[0]).join('')).toBe(sent);
    }
    await Promise.all(responses);
  });

  it('go to the new leader if it was elected before they were sent', async () => {
    await follow();
    peers.responses.set('10.0.0.2:8081', (recorded) => Promise.resolve(recorded.request));
    const response = bundled('a');
    api.follow(2);
    expect(await response).toBe('a');
    expect(peers.calls.map(({ address }) => address)).toEqual(['10.0.0.2:8081']);
  });

  it('lose at most a tenth of their time to the earlier deadline of another call', async () => {
    await follow();
    const within = (timeMs: number): ApiCall => call(undefined, api.clock.wallMs() + timeMs);
    await Promise.all([bundled('a', within(130)), bundled('b', within(40))]);
    await Promise.all([bundled('c', within(40)), bundled('d', within(130))]);
    await Promise.all([bundled('e', within(3_000)), bundled('f', within(2_910))]);
    const timesMs = peers.calls.map(({ settings }) => settings.deadlineMs! - api.clock.wallMs());
    expect(timesMs).toEqual([80, -10, -10, 80, 2_860]);
  });

  it('are no longer in flight once they have their result', async () => {
    await follow();
    let release = (): void => undefined;
    peers.streams.set(leader, async function* () {
      yield encodeBundledResults([{ index: 0, status: 0, content: Buffer.from('quick') }]);
      await new Promise<void>((resolve) => (release = resolve));
      yield encodeBundledResults([{ index: 1, status: 0, content: Buffer.from('slow') }]);
    });
    const quick = bundled('a');
    const slow = bundled('b');
    await quick;
    await settle();
    expect(api.services.forwarder.inFlight).toBe(1);
    release();
    await slow;
    expect(api.services.forwarder.inFlight).toBe(0);
  });

  it('are retried only if they have no result when the connection breaks', async () => {
    await follow();
    peers.streams.set(leader, async function* () {
      yield encodeBundledResults([{ index: 0, status: 0, content: Buffer.from('first') }]);
      throw unavailable();
    });
    const responses = Promise.all([bundled('a'), bundled('b')]);
    await new Promise(setImmediate);
    await settle();
    await api.clock.advance(100);
    expect(await responses).toEqual(['first', 'b']);
  });

  it('fail one by one', async () => {
    await follow();
    peers.streams.set(leader, async function* () {
      yield encodeBundledResults([
        { index: 0, status: 3, content: Buffer.from('malformed') },
        { index: 1, status: 0, content: Buffer.from('stored') },
      ]);
    });
    const [first, second] = await Promise.all([bundled('a'), bundled('b')]);
    expect([first, second]).toEqual([expect.stringContaining('malformed'), 'stored']);
  });

  it('have an unknown outcome if the leader accepted them and never responded', async () => {
    await follow({ forwardHoldMs: 0 });
    peers.streams.set(leader, async function* () {});
    for (const error of await Promise.all([bundled('a'), bundled('b')]))
      expect(error).toContain('may have been executed');
  });

  it('all end if the leader responds twice to one of them', async () => {
    await follow({ forwardHoldMs: 0 });
    const result = { index: 0, status: 0, content: Buffer.from('stored') };
    peers.streams.set(leader, async function* () {
      yield encodeBundledResults([result, result]);
    });
    const responses = await Promise.all([bundled('a'), bundled('b')]);
    expect(responses).toEqual(['stored', expect.stringContaining('may have been executed')]);
  });

  it('count one by one toward the limit', async () => {
    await follow({ maxInflightForwards: 2 });
    const responses = await Promise.all([bundled('a'), bundled('b'), bundled('c')]);
    expect(responses).toEqual(['a', 'b', expect.stringContaining('2 requests are already')]);
  });
});
