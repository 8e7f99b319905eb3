/* Queries, dead letters, delayed messages, transactions and exact copies. */
import { deadLetterTopic, protocolLimits } from '@raftmq/protocol';
import { heartbeatOf } from '../../../harness/remoting-client.js';
import { inParallel } from '../../../large-cluster.js';
import { type Row, type RowContext, type Rows } from '../row.js';
import {
  append,
  call,
  callRows,
  cleanUp,
  COPIES_MAX,
  copiesOf,
  prepared,
  QUEUES_MAX,
  seed,
  times,
} from './calls.js';

const { bodySizeBytesMax: bodySizeMax } = protocolLimits;
/** Almost 32 KiB of the shortest properties, which take the longest to decode. */
const PROPERTIES = Object.fromEntries(times(4_500, (i) => [`p${i.toString(36)}`, 1]));
const TRANSACTIONS = 10_000;
const inAnHour = () => ({ dueMs: Date.now() + 3_600_000 });

async function largeResults(context: RowContext): Promise<void> {
  await append(context, await seed(context, 1, 1, PROPERTIES), 64);
}

async function deadLetters(context: RowContext): Promise<void> {
  const record = await seed(context, 1, 1, PROPERTIES);
  const topic = deadLetterTopic(context.name);
  await call(context, 'PutTopic', { topic: { name: topic, queues: 1 } });
  await append(context, record, 256, { topic });
}

/** Stores a page of delayed copies, and returns their names. */
async function copiedTimers(context: RowContext, topic: string) {
  const from = inAnHour();
  await append(context, await seed(context, 1, 800), 1_024, from);
  return call(context, 'ListTimers', { topic, from });
}

/** Sends half messages with the IDs `NAME-N`. Their producer stays connected. */
async function halves({ cluster, leader, name }: RowContext, count: number, bodyBytes: number) {
  await cluster.createTopic(name, 'TRANSACTION');
  const client = cluster.remoting(leader);
  await client.ok(
    'HEART_BEAT',
    {},
    { clientID: name, producerDataSet: [{ groupName: 'senders' }] },
  );
  await inParallel(count, 256, (i) => {
    const properties = { TRAN_MSG: 'true', PGROUP: 'senders', UNIQ_KEY: `${name}-${i}` };
    return client.send(name, Buffer.alloc(bodyBytes, 'x'), properties, { f: 4 });
  });
  return client;
}

/** A command to a consumer, which responds with this JSON. */
function memberRow(method: 'VerifyMessage' | 'PrintStack', response: object): Row {
  return {
    async prepare(context) {
      const { cluster, leader, name } = context;
      await seed(context, 1, bodySizeMax);
      const member = cluster.remoting(leader);
      member.respond = () => ({ code: 0, body: Buffer.from(JSON.stringify(response)) });
      await member.ok('HEART_BEAT', {}, heartbeatOf(name, name));
      const send = prepared(context, method, { group: name, messageId: name, timeoutMs: 50_000 });
      return () => send().finally(() => member.close());
    },
    cleanUp,
  };
}

const PARK_AT_ONCE = {
  transactionCheckFirstMs: 0,
  transactionCheckIntervalMs: 100,
  transactionCheckMax: 1,
};

export const MESSAGE_ROWS: Rows = {
  ...callRows(
    { before: largeResults },
    {
      GetMessage: (_, messageId) => ({ messageId, bodySizeMax }),
      QueryMessages: (_, topic) => ({ topic, key: 'k', bodySizeMax }),
      SearchMessages: (_, text) => ({ text, bodySizeMax }),
      ListMessages: (_, topic) => ({ topic, start: 'OFFSET', bodySizeMax }),
    },
  ),
  ...callRows(
    { tables: ['backlog', 'wide'] },
    {
      'QueryMessages:no-match': () => ({ topic: 'backlog', key: 'k', throughTimestamp: 1 }),
      'SearchMessages:no-match': () => ({ text: 'x'.repeat(32_768) }),
      'ListMessages:no-match': () => {
        const sql = times(200, (i) => `TAGS = 'b${i}'`).join(' OR ');
        return { topic: 'backlog', start: 'OFFSET', sql, scanMax: 100_000 };
      },
      ReadRecords: () => ({ topic: 'backlog' }),
      TraceMessage: async (context) => {
        const request = { topic: 't-0', queueId: -1, start: 'OFFSET' };
        return (await call(context, 'ListMessages', request)).messages[0]!;
      },
    },
  ),
  ...callRows(
    { before: deadLetters },
    {
      ListDeadLetters: (_, group) => ({ group }),
      CountDeadLetterReasons: (_, group) => ({ group }),
      DiscardDeadLetters: (_, group) => ({
        group,
        letters: times(64, (queueOffset) => ({ queueOffset, messageId: group })),
      }),
      ResendDeadLetters: (_, group) => ({ group, offsets: times(64, (i) => i) }),
    },
  ),
  ...callRows(
    { tables: ['delayed'] },
    {
      ListDelayedMessages: async (context, topic) => {
        await append(context, await seed(context, 1, 1, PROPERTIES), 128, inAnHour());
        return { topic };
      },
      'ListDelayedMessages:no-match': () => ({ text: 'none' }),
      ListTimers: () => ({}),
      ReadTimers: copiedTimers,
      RecallCopiedTimers: copiedTimers,
      RecallDelayedMessage: async (context, topic) =>
        (await copiedTimers(context, topic)).timers[0]!,
    },
  ),
  ...callRows(
    {},
    {
      'ListMessages:body': async ({ cluster, leader }, topic) => {
        await cluster.createTopic(topic);
        const client = cluster.remoting(leader);
        // Almost 256 KiB of different keys, which take the longest to parse.
        const fields = Object.fromEntries(times(25_000, (i) => [`k${i.toString(36)}`, {}]));
        await inParallel(32, 1, () => client.send(topic, Buffer.from(JSON.stringify({ fields }))));
        client.close();
        const body = times(8, (i) => `fields CONTAINS '":{},"x${i}'`).join(' OR ');
        return { topic, queueId: -1, start: 'OFFSET', body };
      },
      AppendRecords: async (context) =>
        copiesOf(context, await seed(context, QUEUES_MAX, 1_850), COPIES_MAX),
      'AppendRecords:delayed': async (context) =>
        copiesOf(context, await seed(context, 1, 1_850), COPIES_MAX, inAnHour()),
      ListTransactions: async (context) => {
        (await halves(context, TRANSACTIONS, 1)).close();
        return { countMax: TRANSACTIONS };
      },
    },
  ),
  ...callRows(
    { before: async (context) => (await halves(context, 1, bodySizeMax)).close() },
    {
      GetTransaction: (_, name) => ({ transactionId: `${name}-0` }),
      DecideTransaction: async (context, topic) => {
        const { transactionId } = (await call(context, 'ListTransactions', { topic }))
          .transactions[0]!;
        return { topic, transactionId, commit: true };
      },
    },
  ),
  ...callRows(
    { cluster: { replicas: 1, settings: PARK_AT_ONCE } },
    {
      ResumeTransactions: async (context) => {
        await halves(context, TRANSACTIONS, 1);
        await context.cluster.eventually('all transactions are parked', async () => {
          const pending = await call(context, 'ListTransactions', {
            state: 'pending',
            countMax: 1,
          });
          return pending.transactions.length === 0;
        });
        return {};
      },
    },
  ),
  VerifyMessage: memberRow('VerifyMessage', { consumeResult: 'CR_SUCCESS' }),
  PrintStack: memberRow('PrintStack', {
    jstack: '\tat org.example.Listener.consume(Listener.java:1)\n'.repeat(16_000),
  }),
};
