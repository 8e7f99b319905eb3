import { expect, test } from '@jest/globals';
import { type Frame } from '@raftmq/rpc';
import { REMOTING_PERMISSIONS } from './remoting-permissions.js';

const list = (length: number, more = {}) =>
  Array<object>(length).fill({ groupName: 'g', topic: 't', ...more });

test.each([
  ['HEART_BEAT', '2049 consumer groups', { consumerDataSet: list(2_049) }],
  ['HEART_BEAT', '2049 producer groups', { producerDataSet: list(2_049) }],
  [
    'HEART_BEAT',
    '8194 subscriptions',
    { consumerDataSet: list(2, { subscriptionDataSet: list(4_097) }) },
  ],
  ['LOCK_BATCH_MQ', '4097 queues', { consumerGroup: 'g', mqSet: list(4_097) }],
] as const)('%s with %s is refused', (name, text, json) => {
  const request = { body: Buffer.from(JSON.stringify(json)) } as Frame;
  expect(() => REMOTING_PERMISSIONS[name](request)).toThrow(text);
});
