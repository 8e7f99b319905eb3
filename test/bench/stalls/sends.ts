/* The largest sends of both protocols. */
import { encodeSendPart, protocolLimits, statusCode } from '@raftmq/protocol';
import { loadService } from '@raftmq/rpc';
import { MESSAGING, type AnyResponse } from '../../harness/grpc-caller.js';
import { sendFields } from '../../harness/remoting-client.js';
import { type Row, type Rows } from './row.js';

const TOPIC = 'large';

/** A batch of almost 4 MiB. */
function remotingBatch(count: number, { hasIds = true, atFollower = false } = {}): Row {
  const part = (i: number, bodyBytes: number): Buffer => {
    const properties = new Map<string, string>();
    if (hasIds) properties.set('UNIQ_KEY', i.toString(16).padStart(32, 'F')).set('WAIT', 'true');
    return encodeSendPart({ flag: 0, body: Buffer.alloc(bodyBytes, 'x'), properties });
  };
  return {
    async prepare(cluster, leader) {
      await cluster.createTopic(TOPIC);
      const bodyBytes = Math.floor(protocolLimits.bodySizeBytesMax / count) - part(0, 0).length;
      const body = Buffer.concat(Array.from({ length: count }, (_, i) => part(i, bodyBytes)));
      const client = cluster.remoting(atFollower ? await cluster.follower() : leader);
      return () => client.ok('SEND_BATCH_MESSAGE', sendFields(TOPIC), body);
    },
  };
}

/** The most messages and the most bytes of bodies in one call. */
function grpcSend(type: 'NORMAL' | 'FIFO', fieldsOf: (i: number) => object = () => ({})): Row {
  const { messagesPerSendMax: length, sendBodiesSizeBytesMax } = protocolLimits;
  return {
    async prepare(cluster, leader) {
      await cluster.createTopic(TOPIC, type);
      const method = loadService(MESSAGING).get('SendMessage')!;
      const body = Buffer.alloc(sendBodiesSizeBytesMax / length, 'x');
      const messages = Array.from({ length }, (_, i) => {
        return {
          topic: { name: TOPIC },
          systemProperties: { messageId: `id-${i}`, ...fieldsOf(i) },
          body,
        };
      });
      const request = method.request.encode({ messages });
      const { channel } = cluster.grpc(leader);
      return async () => {
        const options = { deadlineMs: Date.now() + 60_000, headers: { 'x-mq-client-id': 'large' } };
        const response = await channel.unary(method.path, request, options);
        const { status } = method.response.decode(response) as AnyResponse;
        if (status?.code !== statusCode.OK) throw new Error(status?.message);
      };
    },
  };
}

export const SEND_ROWS: Rows = {
  'batch-42000': remotingBatch(42_000),
  'batch-42000-forwarded': remotingBatch(42_000, { atFollower: true }),
  'batch-180000': remotingBatch(180_000, { hasIds: false }),
  'grpc-send': grpcSend('NORMAL'),
  'grpc-send-fifo': grpcSend('FIFO', (i) => ({ messageGroup: `group-${i}` })),
};
