/* The largest sends of both protocols. */
import { encodeSendPart, protocolLimits } from '@raftmq/protocol';
import { sendFields } from '../../harness/remoting-client.js';
import { grpcCall, type Row, type Rows } from './row.js';

/** A batch of almost 4 MiB. */
function remotingBatch(count: number, { hasIds = true, atFollower = false } = {}): Row {
  const part = (i: number, bodyBytes: number): Buffer => {
    const properties = new Map<string, string>();
    if (hasIds) properties.set('UNIQ_KEY', i.toString(16).padStart(32, 'F')).set('WAIT', 'true');
    return encodeSendPart({ flag: 0, body: Buffer.alloc(bodyBytes, 'x'), properties });
  };
  return {
    async prepare({ cluster, leader, name }) {
      await cluster.createTopic(name);
      const bodyBytes = Math.floor(protocolLimits.bodySizeBytesMax / count) - part(0, 0).length;
      const body = Buffer.concat(Array.from({ length: count }, (_, i) => part(i, bodyBytes)));
      const client = cluster.remoting(atFollower ? await cluster.follower() : leader);
      return () => client.ok('SEND_BATCH_MESSAGE', sendFields(name), body);
    },
  };
}

/** The most messages and the most bytes of bodies in one call. */
function grpcSend(type: 'NORMAL' | 'FIFO', fieldsOf: (i: number) => object = () => ({})): Row {
  const { messagesPerSendMax: length, sendBodiesSizeBytesMax } = protocolLimits;
  return {
    async prepare({ cluster, leader, name }) {
      await cluster.createTopic(name, type);
      const body = Buffer.alloc(sendBodiesSizeBytesMax / length, 'x');
      const messages = Array.from({ length }, (_, i) => {
        return {
          topic: { name },
          systemProperties: { messageId: `id-${i}`, ...fieldsOf(i) },
          body,
        };
      });
      return grpcCall(cluster.grpc(leader), 'SendMessage', { messages });
    },
  };
}

export const SEND_ROWS: Rows = {
  'remoting/SEND_BATCH_MESSAGE:42000': remotingBatch(42_000),
  'remoting/SEND_BATCH_MESSAGE:forwarded': remotingBatch(42_000, { atFollower: true }),
  'remoting/SEND_BATCH_MESSAGE:180000': remotingBatch(180_000, { hasIds: false }),
  'grpc/SendMessage': grpcSend('NORMAL'),
  'grpc/SendMessage:fifo': grpcSend('FIFO', (i) => ({ messageGroup: `group-${i}` })),
};
