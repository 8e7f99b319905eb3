import { beforeEach, describe, expect, it } from '@jest/globals';
import { decodeVerifyMessage, encodeStoredMessage, prepareStoredMessage } from '@raftmq/protocol';
import { loadService, type RpcStream, type StreamListener } from '@raftmq/rpc';
import { type FoundMessage } from '../../leader/query/found-message.js';
import { telemetry } from '../grpc/telemetry.js';
import { telemetryCommandCodec } from '../../cluster/clients/telemetry-command.js';
import { callContext, callUnary, ApiFixture } from '../../testing/api-fixture.js';
import { adminMethods } from './admin-service.js';
import { type AdminServices } from './operation.js';
import { settle } from '../../testing/single-node.js';

interface Response {
  readonly result: { readonly code: number; readonly message: string };
  readonly clientId: string;
  readonly consumed: boolean;
  readonly reason: string;
  readonly stack: string;
  readonly clientIds: readonly string[];
}

const service = loadService('raftmq.admin.v1.Admin');
const record = encodeStoredMessage(
  prepareStoredMessage(
    {
      messageId: 'M1',
      body: Buffer.from('body'),
      tag: null,
      keys: [],
      userProperties: [],
      messageGroup: null,
      traceContext: null,
      bornTimestampMs: 1,
      bornHost: 'laptop',
      gzip: false,
    },
    'orders',
  ),
);
const found = { state: 'VISIBLE', stored: { record } } as FoundMessage;

let api: ApiFixture;
let messages: FoundMessage[];
beforeEach(async () => {
  api = await ApiFixture.start();
  messages = [found];
});

/** A client of the group `workers`, with what it was sent. */
function connect(clientId: string, language: string, type = 2) {
  const commands: Buffer[] = [];
  let listener: StreamListener<Buffer> | null = null;
  const stream: Partial<RpcStream<Buffer, Buffer>> = {
    closed: false,
    pendingBytes: 0,
    listen: (given) => (listener = given),
    write: (bytes) => commands.push(bytes) > 0,
    fail: (error) => {
      throw error;
    },
  };
  const method = telemetry(api.services);
  if (method.kind !== 'bidi') throw new Error('Telemetry is a bidirectional stream');
  const headers = { 'x-mq-client-id': clientId, 'x-mq-language': language };
  method.handler(stream as RpcStream<Buffer, Buffer>, callContext(method.path, headers));
  const send = (command: object): void =>
    listener!.message(telemetryCommandCodec().encode(command));
  const group = { name: 'workers' };
  send({ settings: { clientType: type, subscription: { group, subscriptions: [] } } });
  commands.length = 0;
  return { commands, send, close: () => listener!.closed?.(null) };
}

async function call(name: string, request: object = {}): Promise<Response> {
  const search = async () => ({ messages, nextPosition: null, missingBytes: 0 });
  const services = { ...api.services, stored: { byId: search } } as unknown as AdminServices;
  const { path, request: requests, response } = service.get(name)!;
  const method = adminMethods(services).find((one) => one.path === path)!;
  const bytes = requests.encode({
    messageId: 'M1',
    group: 'workers',
    timeoutMs: 5_000,
    ...request,
  });
  return response.decode(await callUnary(method, bytes, callContext(path))) as Response;
}

describe('VerifyMessage', () => {
  it('goes to a push consumer whose SDK can do it, and returns its response', async () => {
    const others = [connect('simple', 'JAVA', 3), connect('node', 'HTTP')];
    const able = connect('able', 'JAVA');
    for (const [code, consumed] of [
      [20000, true],
      [60000, false],
    ] as const) {
      const response = call('VerifyMessage');
      await settle();
      const trial = decodeVerifyMessage(able.commands.pop()!)!;
      expect(trial.message).toMatchObject({ messageId: 'M1', body: Buffer.from('body') });
      // Responses from another client, or to another command, are ignored.
      others[0]!.send({ verifyMessageResult: { nonce: trial.nonce } });
      able.send({ verifyMessageResult: { nonce: 'old' } });
      const status = { code, message: 'so it went' };
      able.send({ status, verifyMessageResult: { nonce: trial.nonce } });
      expect(await response).toMatchObject({
        result: { code: 20000 },
        clientId: 'able',
        consumed,
        reason: 'so it went',
        clientIds: ['simple', 'node', 'able'],
      });
    }
    expect(api.services.probe.counts.telemetryIgnored).toBe(4);
  });

  it.each([
    [50502, 'verifyMessageResult', 50500, 'consumes in order'],
    [40016, 'verifyMessageResult', 40016, 'cannot read'],
    // As the Node.js SDK does it.
    [50100, 'verifyMessageCommand', 50500, 'refuses with NOT_IMPLEMENTED'],
  ])('a response with %d in %s is a rejection', async (code, field, result, words) => {
    const { commands, send } = connect('c', 'HTTP');
    const response = call('VerifyMessage', { clientId: 'c' });
    await settle();
    send({ status: { code }, [field]: { nonce: decodeVerifyMessage(commands[0]!)!.nonce } });
    const refused = (await response).result;
    expect(refused.code).toBe(result);
    expect(refused.message).toContain(words);
  });

  it('reports a missing message, queue or member', async () => {
    const code = async (request = {}) => (await call('VerifyMessage', request)).result;
    expect(await code()).toMatchObject({
      code: 42800,
      message: expect.stringContaining('no member'),
    });
    connect('c1', 'JAVA');
    expect(await code({ clientId: 'c2' })).toMatchObject({
      code: 42800,
      message: expect.stringContaining('connected are c1'),
    });
    expect(await code({ timeoutMs: 50_001 })).toMatchObject({ code: 40000 });
    messages = [{ ...found, state: 'TIMER' }];
    expect(await code()).toMatchObject({ code: 42800, message: expect.stringContaining('TIMER') });
    messages = [];
    expect(await code()).toMatchObject({ code: 40401 });
  });
});

describe('PrintStack', () => {
  const nonceOf = (bytes: Buffer): string =>
    telemetryCommandCodec().decode(bytes).printThreadStackTraceCommand!.nonce;

  it('returns the response of the client, one request at a time', async () => {
    const { commands, send } = connect('c', 'JAVA');
    const response = call('PrintStack');
    await settle();
    expect((await call('PrintStack')).result.code).toBe(42900);
    const nonce = nonceOf(commands[0]!);
    send({
      status: { code: 20000 },
      threadStackTrace: { nonce, threadStackTrace: 'main\n\tat x' },
    });
    expect(await response).toMatchObject({ clientId: 'c', stack: 'main\n\tat x' });
    expect(commands).toHaveLength(1);
  });

  it('fails on a timeout, a disconnect or an oversized response, which leaves the stream open', async () => {
    const { commands, send, close } = connect('c', 'PYTHON');
    const silent = call('PrintStack');
    await settle();
    await api.clock.advance(5_000);
    expect((await silent).result).toMatchObject({
      code: 50400,
      message: expect.stringContaining('within 5000 ms'),
    });
    const verbose = call('PrintStack');
    await settle();
    const threadStackTrace = 'x'.repeat(api.services.settings.maxSettingsBytes);
    send({ threadStackTrace: { nonce: nonceOf(commands[1]!), threadStackTrace } });
    expect((await verbose).result.code).toBe(41300);
    const left = call('PrintStack');
    await settle();
    close();
    expect((await left).result).toMatchObject({
      code: 42800,
      message: expect.stringContaining('lost its connection'),
    });
  });
});
