/* The large tables of the cluster that the rows share. */
import { encodeSendPart } from '@raftmq/protocol';
import { type Cluster } from '../../harness/index.js';
import { sendFields } from '../../harness/remoting-client.js';
import { fillCluster, inParallel } from '../../large-cluster.js';

const MESSAGES = 100_000;
const BATCH_MESSAGES = 1_000;

/** Sends {@link MESSAGES} messages with the IDs `TOPIC-N` over gRPC. */
async function sendAll(cluster: Cluster, topic: string, fieldsOf: (i: number) => object) {
  const caller = cluster.grpc(await cluster.leader());
  await inParallel(MESSAGES / BATCH_MESSAGES, 2, async (batch) => {
    const messages = Array.from({ length: BATCH_MESSAGES }, (_, at) => {
      const i = batch * BATCH_MESSAGES + at;
      const systemProperties = { messageId: `${topic}-${i}`, ...fieldsOf(i) };
      return { topic: { name: topic }, systemProperties, body: Buffer.from('body') };
    });
    const outcome = await caller.outcome('SendMessage', { messages });
    if (!outcome.startsWith('20000')) throw new Error(`filling ${topic} failed: ${outcome}`);
  });
}

export const TABLES = {
  /** 5,000 topics `t-N` and 2,000 consumer groups `g-N`. */
  wide: (cluster: Cluster) => fillCluster(cluster, 5_000, 2_000),

  /** The topic `backlog`: one queue with 100,000 messages, all with the tag `a` and the key `k`. */
  async backlog(cluster: Cluster) {
    await cluster.createTopic('backlog');
    const properties = new Map([
      ['TAGS', 'a'],
      ['KEYS', 'k'],
    ]);
    const part = encodeSendPart({ flag: 0, body: Buffer.alloc(100, 'x'), properties });
    const body = Buffer.concat(Array<Buffer>(BATCH_MESSAGES).fill(part));
    const client = cluster.remoting(await cluster.leader());
    await inParallel(MESSAGES / BATCH_MESSAGES, 2, () =>
      client.ok('SEND_BATCH_MESSAGE', sendFields('backlog'), body),
    );
  },

  /** The topic `lite`, with one message in each of the 100,000 lite topics `l-N`. */
  async lite(cluster: Cluster) {
    await cluster.createTopic('lite', 'LITE', 8);
    await sendAll(cluster, 'lite', (i) => ({ liteTopic: `l-${i}` }));
  },

  /** The topic `delayed`, with 100,000 messages that are due at the same time tomorrow. */
  async delayed(cluster: Cluster) {
    await cluster.createTopic('delayed', 'DELAY');
    const deliveryTimestamp = { seconds: Math.floor(Date.now() / 1_000) + 86_400 };
    await sendAll(cluster, 'delayed', () => ({ deliveryTimestamp }));
  },
};

export type TableName = keyof typeof TABLES;
