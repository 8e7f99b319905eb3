import { expect, test } from '@jest/globals';
import { compareSettings } from './settings.js';

const OWN = [
  { name: 'retentionMs', value: '259200000', live: true },
  { name: 'transactionCheckMax', value: '15', live: true },
  { name: 'flushDiskType', value: 'SYNC_FLUSH', live: false },
  { name: 'brokerRole', value: 'ASYNC', live: false },
  { name: 'messageDelayLevel', value: '1s 60s', live: false },
];
const compare = (config: object): ReturnType<typeof compareSettings> =>
  compareSettings(new Map(Object.entries(config)), OWN);

test('each difference has its remedy, and the retention is first', () => {
  const config = {
    transactionCheckMax: '500',
    enableLmq: 'true',
    brokerRole: 'SYNC_MASTER',
    fileReservedTime: '720',
    ofAFork: '1',
  };
  expect(compare(config)).toEqual({
    differences: [
      {
        key: 'fileReservedTime',
        isHarmful: true,
        text: expect.stringContaining('run "raftmq config set retentionMs 2592000000"'),
      },
      {
        key: 'brokerRole',
        isHarmful: false,
        text: expect.stringContaining('set "brokerRole: SYNC_DOUBLE_WRITE" in each broker.yaml'),
      },
      { key: 'enableLmq', isHarmful: false, text: expect.stringContaining('use lite topics') },
      {
        key: 'transactionCheckMax',
        isHarmful: false,
        text: expect.stringContaining('transactionCheckMax 500'),
      },
    ],
    unknownKeys: ['ofAFork'],
  });
});

test.each([
  { fileReservedTime: '48' },
  { flushDiskType: 'ASYNC_FLUSH' },
  { messageDelayLevel: '1s 1m' },
  { brokerRole: 'ASYNC_MASTER' },
  { brokerName: 'broker-a', enableControllerMode: 'true', sendMessageThreadPoolNums: '64' },
])('applications lose nothing with %j', (config) => {
  expect(compare(config)).toEqual({ differences: [], unknownKeys: [] });
});
