import { expect, test } from '@jest/globals';
import { systemClock } from '@raftmq/base';
import { Values } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';
import { type Call, type RemotingServices } from './call.js';
import { queryStartPosition } from './start-position.js';

const V4_9_8 = 409;

test('a lite pull consumer of RocketMQ 4 is asked, because its heartbeat names the default', async () => {
  const membership = {
    consumeType: 'CONSUME_ACTIVELY',
    consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
  };
  const services = {
    clock: { ...systemClock, setTimer: () => () => undefined },
    messaging: { groupOffsets: { committed: () => null } },
    registry: {
      remoting: { membership: () => membership, used: () => undefined, clientId: () => 'c' },
    },
  } as unknown as RemotingServices;
  const fields = { consumerGroup: 'g', topic: 't', queueId: '0' };
  const call = {
    request: { language: 'JAVA', version: V4_9_8, fields },
    fields: new Values(fields),
  } as unknown as Call;
  const properties = { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP' };
  const connection = {
    invoke: async () => ({ body: Buffer.from(JSON.stringify({ properties })) }),
  } as unknown as RemotingConnection;
  expect(await queryStartPosition(services, call, connection)).toEqual(properties);
});
