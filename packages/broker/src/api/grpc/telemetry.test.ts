import { beforeEach, describe, expect, it } from '@jest/globals';
import { type RpcStream, type StreamListener } from '@raftmq/rpc';
import { callContext, ApiFixture } from '../../testing/api-fixture.js';
import { type GroupConfig } from '../../messaging.js';
import { endTelemetry, pushGroupSettings, repeatSettings, telemetry } from './telemetry.js';
import { telemetryCommandCodec } from '../../cluster/clients/telemetry-command.js';

interface Response {
  readonly status: { readonly code: number; readonly message: string };
  readonly settings: {
    readonly backoffPolicy: {
      readonly maxAttempts: number;
      readonly exponentialBackoff?: {
        readonly initial: { readonly seconds: number; readonly nanos: number };
      };
      readonly customizedBackoff?: { readonly next: readonly object[] };
    };
    readonly subscription?: { readonly fifo: boolean };
  } | null;
}

/** One Telemetry stream as the server sees it. */
class FakeStream implements RpcStream<Buffer, Buffer> {
  readonly sent: Response[] = [];
  listener: StreamListener<Buffer> | null = null;
  ended = false;
  failure: Error | null = null;
  pending = 0;
  pendingBytes = 0;

  get closed(): boolean {
    return this.ended || this.failure !== null;
  }

  listen(listener: StreamListener<Buffer>): void {
    this.listener = listener;
  }

  write(message: Buffer): boolean {
    this.sent.push(telemetryCommandCodec().decode(message) as unknown as Response);
    return true;
  }

  drained(): Promise<void> {
    return Promise.resolve();
  }

  pause(): void {
    return undefined;
  }

  resume(): void {
    return undefined;
  }

  end(): void {
    this.ended = true;
  }

  fail(error: Error): void {
    this.failure = error;
  }

  receive(command: object): void {
    this.listener!.message(telemetryCommandCodec().encode(command));
  }
}

const topic = { resourceNamespace: '', name: 'orders' };
const producer = { settings: { clientType: 1, publishing: { topics: [topic] } } };
const consumer = (expression = '*') => ({
  settings: {
    clientType: 2,
    subscription: {
      group: { resourceNamespace: '', name: 'workers' },
      subscriptions: [{ topic, expression: { type: 1, expression } }],
    },
  },
});

let api: ApiFixture;
beforeEach(async () => {
  api = await ApiFixture.start({
    maxClients: 3,
    maxClientStreams: 2,
    maxSettingsBytes: 4_096,
    maxSettingsPerMinute: 5,
  });
});

function open(headers: Record<string, string> = { 'x-mq-client-id': 'c1' }): FakeStream {
  const stream = new FakeStream();
  const method = telemetry(api.services);
  if (method.kind !== 'bidi') throw new Error('Telemetry is a bidirectional stream');
  method.handler(stream, callContext(method.path, headers));
  return stream;
}
const node = (version: string) => ({
  'x-mq-client-id': 'n1',
  'x-mq-language': 'HTTP',
  'x-mq-client-version': version,
});

describe('settings', () => {
  it('of members that subscribe differently are accepted and recorded', () => {
    open().receive(consumer('a || b'));
    open({ 'x-mq-client-id': 'c2' }).receive(consumer('b || a'));
    expect(api.services.subscriptions.conflicts('workers')).toEqual([]);
    const stream = open({ 'x-mq-client-id': 'c3' });
    stream.receive(consumer('c'));
    expect(stream.sent[0]?.status.code).toBe(20000);
    expect(api.services.subscriptions.conflicts('workers')).toMatchObject([
      { topic: 'orders', choices: [{ filter: 'TAG a || b' }, { filter: 'TAG c' }] },
    ]);
  });

  it.each([true, false])(
    'that are large are registered later, in order (open: %s)',
    async (isOpen) => {
      Object.assign(api.services.settings, { maxSettingsBytes: 20_000 });
      const stream = open();
      stream.receive(consumer('a'.repeat(16_384)));
      stream.receive(consumer('b'));
      expect(stream.sent).toEqual([]);
      if (!isOpen) stream.listener!.closed(null);
      for (let turn = 0; turn < 10; turn++) await api.clock.advance(1);
      expect(stream.sent).toHaveLength(isOpen ? 2 : 0);
      const filters = api.services.subscriptions.ofMember('c1', 'workers');
      expect(filters.get('orders')).toBe(isOpen ? 'TAG b' : undefined);
    },
  );

  it('get a response each time, and register the client', () => {
    const stream = open();
    stream.receive(consumer());
    stream.receive(consumer('a || b'));
    expect(stream.sent.map((response) => response.status.code)).toEqual([20000, 20000]);
    expect(api.services.registry.grpc.describe('c1')).toEqual({
      clientType: 2,
      group: 'workers',
      topics: ['orders'],
    });
  });

  it('carry the configuration of the group', async () => {
    await api.messaging.metadata.putGroup({ name: 'workers', fifo: true, maxAttempts: 3 });
    const stream = open();
    stream.receive(consumer());
    expect(stream.sent[0]?.settings).toMatchObject({
      subscription: { fifo: true },
      backoffPolicy: { maxAttempts: 3 },
    });
    expect(stream.sent[0]?.settings?.backoffPolicy.customizedBackoff?.next).toHaveLength(18);
  });

  it.each([
    ['neither side', { settings: { clientType: 1 } }],
    [
      'an illegal topic',
      { settings: { publishing: { topics: [{ resourceNamespace: '', name: 'a/b' }] } } },
    ],
    [
      'an illegal group',
      {
        settings: {
          subscription: { group: { resourceNamespace: '', name: '' }, subscriptions: [] },
        },
      },
    ],
    [
      'a reserved client property',
      { settings: { ...producer.settings, clientProperties: { 'rocketmq.x': 'y' } } },
    ],
    [
      'a long client property',
      { settings: { ...producer.settings, clientProperties: { x: 'y'.repeat(257) } } },
    ],
    [
      'a command that is too large',
      { settings: { ...producer.settings, userAgent: { hostname: 'h'.repeat(5_000) } } },
    ],
  ])('with %s end the stream', (_, command) => {
    const stream = open();
    stream.receive(command);
    expect(stream.failure).toMatchObject({
      status: 'INVALID_ARGUMENT',
      message: expect.stringMatching(/^process client telemetryCommand failed\. /),
    });
    expect(api.services.registry.grpc.streams).toBe(0);
  });

  it('with an illegal filter are refused only for Java, because other SDKs would hang at startup', () => {
    const java = open({ 'x-mq-client-id': 'j1', 'x-mq-language': 'JAVA' });
    java.receive(consumer('a|b'));
    expect(java.failure).toMatchObject({ status: 'INVALID_ARGUMENT' });
    const go = open({ 'x-mq-client-id': 'g1', 'x-mq-language': 'GOLANG' });
    go.receive(consumer('a|b'));
    expect(go.failure).toBeNull();
    expect(go.sent[0]?.status.code).toBe(20000);
  });

  it('end the stream when they exceed the rate limit', async () => {
    const stream = open();
    for (let i = 0; i < 5; i++) stream.receive(producer);
    await api.clock.advance(60_001);
    stream.receive(producer);
    expect(stream.failure).toBeNull();
    for (let i = 0; i < 5; i++) stream.receive(producer);
    expect(stream.failure?.message).toContain('more than 5 Settings in a minute');
  });

  it('that cause an unexpected error end the stream with an internal error', () => {
    api.messaging.metadata.group = () => {
      throw new TypeError('inside');
    };
    const stream = open();
    stream.receive(consumer());
    expect(stream.failure).toMatchObject({ status: 'INTERNAL' });
    expect(api.services.probe.unexpectedErrors).toBe(1);
  });
});

describe('the Node.js SDK', () => {
  it('gets its settings again four times, and at heartbeats', async () => {
    const stream = open(node('1.0.8'));
    stream.receive(producer);
    const counts: number[] = [];
    for (const ms of [199, 1, 300, 1_500, 3_000, 60_000]) {
      await api.clock.advance(ms);
      counts.push(stream.sent.length);
    }
    expect(counts).toEqual([1, 2, 3, 4, 5, 5]);
    repeatSettings(api.services, 'n1');
    expect(stream.sent).toHaveLength(6);
    expect(stream.sent[5]).toEqual(stream.sent[0]);
  });

  it('gets no more settings after its stream has ended', async () => {
    const stream = open(node('1.0.8'));
    stream.receive(producer);
    stream.listener!.closed(null);
    await api.clock.advance(10_000);
    expect(stream.sent).toHaveLength(1);
  });

  it('gets durations with milliseconds in the seconds field', () => {
    const initial = (version: string, command: object) => {
      const stream = open({ ...node(version), 'x-mq-client-id': version });
      stream.receive(command);
      const policy = stream.sent[0]!.settings!.backoffPolicy;
      return [policy.maxAttempts, policy.exponentialBackoff?.initial];
    };
    expect(initial('1.0.8', producer)).toEqual([3, { seconds: 10, nanos: 0 }]);
    expect(initial('1.0.7', consumer())).toEqual([17, { seconds: 1_000, nanos: 0 }]);
    // A version that may have learned to read them gets them as they are.
    expect(initial('1.1.0', consumer())).toEqual([17, { seconds: 1, nanos: 0 }]);
  });

  it('is the only SDK that gets these workarounds', async () => {
    const stream = open();
    stream.receive(producer);
    await api.clock.advance(10_000);
    repeatSettings(api.services, 'c1');
    expect(stream.sent).toHaveLength(1);
  });
});

describe('streams', () => {
  it('without a client id get an error status, and end', () => {
    const stream = open({});
    expect(stream.sent[0]?.status.code).toBe(40017);
    expect(stream.ended).toBe(true);
    stream.receive(producer);
    expect(stream.sent).toHaveLength(1);
  });

  it('are refused beyond the client limit, and a client with too many loses its oldest', () => {
    const first = open();
    open();
    open();
    expect([first.ended, api.services.registry.grpc.streams]).toEqual([true, 2]);
    for (const clientId of ['c2', 'c3']) open({ 'x-mq-client-id': clientId });
    const refused = open({ 'x-mq-client-id': 'c4' });
    expect([refused.sent[0]?.status.code, refused.ended]).toEqual([42900, true]);
  });

  it('stay open by default for a Node.js client that has seen many routes', async () => {
    api = await ApiFixture.start({});
    // Three broker groups: each replica first, in the full list and in each list of two.
    const streams = Array.from({ length: 3 * (3 + 6) }, () => open(node('1.0.8')));
    expect(streams.filter(({ ended }) => ended)).toEqual([]);
  });

  it('end when the client is done, or the process stops', () => {
    const stream = open();
    stream.listener!.ended!();
    expect(stream.ended).toBe(true);
    const other = open({ 'x-mq-client-id': 'c2' });
    endTelemetry(api.services.registry.grpc);
    expect(other.ended).toBe(true);
  });

  it('ignore and count unsolicited responses, and fail on a malformed command', () => {
    const stream = open();
    stream.receive({ verifyMessageResult: { nonce: 'x' } });
    stream.receive({});
    expect([stream.sent, api.services.probe.counts.telemetryIgnored]).toEqual([[], 2]);
    stream.listener!.message(Buffer.from([0xff, 0xff]));
    expect(stream.failure).toMatchObject({ status: 'INVALID_ARGUMENT' });
  });
});

describe('a group that changes', () => {
  const waits = (response: Response | undefined): number | undefined =>
    response?.settings?.backoffPolicy.customizedBackoff?.next.length;
  const workers = { name: 'workers', fifo: false, maxAttempts: 17 };
  const list = { kind: 'list', waitsMs: [1_000, 2_000] } as const;
  const put = (config: GroupConfig): void => {
    api.apply({ kind: 'put-group', group: config, ifMissing: false });
    pushGroupSettings(api.services.registry.grpc, [config.name]);
  };

  it('is pushed once per change, and only to its connected clients', () => {
    const stream = open();
    stream.receive(consumer());
    const others = open({ 'x-mq-client-id': 'p1' });
    others.receive(producer);
    const silent = open({ 'x-mq-client-id': 'c2' });
    api.services.registry.grpc.seen('c2', { group: 'workers' });
    put(workers);
    expect(stream.sent).toHaveLength(1);
    put({ ...workers, retryPolicy: list });
    put({ ...workers, retryPolicy: list });
    expect(stream.sent).toHaveLength(2);
    expect(stream.sent[1]!.status.code).toBe(20000);
    expect(waits(stream.sent[1])).toBe(2);
    put({ ...workers, maxAttempts: 3, fifo: true });
    expect(stream.sent[2]!.settings).toMatchObject({
      backoffPolicy: { maxAttempts: 3 },
      subscription: { fifo: true },
    });
    expect([others.sent.length, silent.sent.length]).toEqual([1, 0]);
    expect(api.services.probe.counts.settingsPushed).toBe(2);
  });

  it('is pushed on the newest stream of a client, unless that is closed or stalled', () => {
    const first = open();
    first.receive(consumer());
    const second = open();
    second.receive(consumer());
    put({ ...workers, maxAttempts: 3 });
    expect([first.sent.length, second.sent.length]).toEqual([1, 2]);
    second.pendingBytes = 17 * 1024 * 1024;
    put({ ...workers, maxAttempts: 4 });
    second.end();
    second.pendingBytes = 0;
    put({ ...workers, maxAttempts: 5 });
    expect(second.sent).toHaveLength(2);
  });

  it('is not pushed to a C++ client if only the retry delays change, because it appends them', () => {
    const stream = open({ 'x-mq-client-id': 'c1', 'x-mq-language': 'CPP' });
    stream.receive(consumer());
    put({ ...workers, retryPolicy: list });
    expect(stream.sent).toHaveLength(1);
    put({ ...workers, retryPolicy: list, maxAttempts: 3 });
    expect(stream.sent).toHaveLength(2);
  });

  it('is pushed to a Node.js client in its own format, also in later repeats', async () => {
    const stream = open(node('1.0.8'));
    stream.receive(consumer());
    put({ ...workers, maxAttempts: 3 });
    await api.clock.advance(10_000);
    const attempts = stream.sent.map(({ settings }) => settings?.backoffPolicy.maxAttempts);
    expect(attempts.slice(0, 2)).toEqual([17, 3]);
    expect(new Set(attempts.slice(1))).toEqual(new Set([3]));
    expect(stream.sent[1]!.settings?.backoffPolicy.exponentialBackoff).toBeDefined();
  });
});

describe('silent clients', () => {
  it('expire after two minutes', async () => {
    api.services.registry.grpc.seen('c1', { clientType: 2, group: 'workers' });
    await api.clock.advance(115_000);
    api.services.registry.grpc.seen('c2');
    await api.clock.advance(20_000);
    expect([api.services.registry.grpc.describe('c1'), api.services.registry.size]).toEqual([
      null,
      1,
    ]);
  });

  it('keep an open stream, and are registered again by their next request', async () => {
    const stream = open();
    stream.receive(producer);
    await api.clock.advance(140_000);
    const producers = () => api.services.registry.grpc.producersOf('orders', 1);
    expect([producers(), stream.ended]).toEqual([[], false]);
    api.services.registry.grpc.seen('c1');
    expect(producers()).toEqual(['c1']);
    await api.clock.advance(140_000);
    expect(producers()).toEqual([]);
    stream.listener!.closed(null);
    expect(api.services.registry.size).toBe(0);
  });
});

describe('the memory of streams', () => {
  const large = { settings: { clientType: 1, publishing: { topics: Array(100).fill(topic) } } };
  const limitTo = (sizeBytes: number) => {
    const { memory } = api.services.registry.grpc;
    Object.assign(memory.userShares.table, { limit: () => sizeBytes });
    return memory;
  };

  it('is limited without access control too, and a client at the limit can repeat its Settings', () => {
    const first = open();
    first.receive(large);
    limitTo(api.services.registry.grpc.memory.used);
    first.receive(large);
    expect(first.sent.map(({ status }) => status.code)).toEqual([20000, 20000]);
    const second = open();
    expect(second.sent[0]!.status.code).toBe(42900);
    expect(second.ended).toBe(true);
  });

  it('ends the stream whose Settings do not fit, and is free when streams and clients are gone', () => {
    const memory = limitTo(60_000);
    const first = open();
    const second = open();
    first.receive(large);
    second.receive(large);
    expect(first.failure).toBeNull();
    expect(second.failure?.message).toContain('the limit is 60000');
    for (const stream of [first, second]) stream.listener!.closed(null);
    expect(memory.used).toBe(100 * (64 + 'orders'.length));
    api.services.registry.grpc.terminate('c1');
    expect(memory.used).toBe(0);
  });
});
