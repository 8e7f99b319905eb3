import { beforeAll, expect, test } from '@jest/globals';
import { encodeSendPart } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { sendFields } from '../../harness/remoting-client.js';

type Properties = Record<string, string>;

const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster();
});

/** Sends a batch, and returns the user properties of the first messages that a consumer gets. */
async function received(topic: string, header: Properties, all: Properties[]): Promise<object[]> {
  await cluster.createTopic(topic);
  const client = cluster.remoting();
  const parts = all.map((own) =>
    encodeSendPart({ flag: 0, body: Buffer.from('x'), properties: new Map(Object.entries(own)) }),
  );
  await client.ok('SEND_BATCH_MESSAGE', sendFields(topic, header), Buffer.concat(parts));
  return (await client.pull(topic)).map(({ properties }) =>
    Object.fromEntries([...properties].filter(([name]) => /^[a-z]/.test(name))),
  );
}

test('messages get the trace context that the OpenTelemetry Java agent 2.34.0 puts into the header of their batch, which RocketMQ 5.5.1 drops', async () => {
  const context = { traceparent, tracestate: 'vendor=1', baggage: 'user=7' };
  const messages = [{}, { traceparent: 'own' }, { baggage: 'own' }];
  expect(await received('traced', { ...context, other: 'x' }, messages)).toEqual([
    context,
    { traceparent: 'own' },
    { ...context, baggage: 'own' },
  ]);
});

test('baggage that does not fit a message or a batch is left out, and the send succeeds', async () => {
  const context = { traceparent, baggage: 'b'.repeat(8_000) };
  const large = 'x'.repeat(30_000);
  expect(await received('full', context, [{ large }, {}])).toEqual([
    { large, traceparent },
    context,
  ]);
  const many = Array.from({ length: 1_000 }, () => ({}));
  expect((await received('many', context, many))[0]).toEqual({ traceparent });
});
