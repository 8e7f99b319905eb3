import { expect, jest, test } from '@jest/globals';
import { systemClock } from '@raftmq/base';
import { Values } from '@raftmq/protocol';
import { type RemotingConnection } from '@raftmq/rpc';
import { EMPTY_ENVELOPE } from '../../cluster/forwarding/envelope.js';
import { type Call, type RemotingServices } from './call.js';
import { queryStartPosition } from './start-position.js';

const V4_9_8 = 409;
const V5_3_3 = 479;
const properties = { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP' };

/** A lite pull consumer that starts at a time, and whose heartbeat names the default. */
function litePullConsumer(version: number, group: object | null = null) {
  const membership = {
    consumeType: 'CONSUME_ACTIVELY',
    consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
  };
  const warn = jest.fn();
  const services = {
    clock: { ...systemClock, monotonicMs: () => 0, setTimer: () => () => undefined },
    logger: { warn },
    messaging: { groupOffsets: { committed: () => null }, metadata: { group: () => group } },
    registry: {
      remoting: { membership: () => membership, used: () => undefined, clientId: () => 'c' },
    },
  } as unknown as RemotingServices;
  const fields = { consumerGroup: 'g', topic: 't', queueId: '0' };
  const call = {
    request: { language: 'JAVA', version, fields },
    fields: new Values(fields),
    envelope: EMPTY_ENVELOPE,
  } as unknown as Call;
  const connection = {
    invoke: async () => ({ body: Buffer.from(JSON.stringify({ properties })) }),
  } as unknown as RemotingConnection;
  return { warn, query: async () => queryStartPosition(services, call, connection) };
}

test('a lite pull consumer of RocketMQ 4 is asked, because its heartbeat names the default', async () => {
  expect(await litePullConsumer(V4_9_8).query()).toEqual(properties);
});

test.each([
  [null, 1],
  [{ consumeFrom: { kind: 'last' } }, 0],
])('one that cannot be asked is logged once, unless its group is %j', async (group, warnings) => {
  const { warn, query } = litePullConsumer(V5_3_3, group);
  expect([await query(), await query()]).toEqual([{}, {}]);
  expect(warn).toHaveBeenCalledTimes(warnings);
});
