import { expect, test } from '@jest/globals';
import { loadMessage } from '@raftmq/rpc';
import { type PublishMessage } from '../model/message.js';
import { encodeRecoverOrphanedTransaction, encodeVerifyMessage } from './delivered-message.js';
import { decodeVerifyMessage } from './receive-response.js';
import { encodeStoredMessage } from '../stored/stored-copy.js';
import { prepareStoredMessage } from '../stored/stored-message.js';

const message: PublishMessage = {
  messageId: 'M1',
  body: Buffer.from('body'),
  tag: 'A',
  keys: ['k'],
  userProperties: ['name', 'value'],
  messageGroup: null,
  traceContext: null,
  bornTimestampMs: 1_700_000_000_000,
  bornHost: 'laptop',
  gzip: false,
};
const record = encodeStoredMessage(prepareStoredMessage(message, 'ns%orders'));

test('VerifyMessageCommand holds the nonce and the whole message, without a delivery', () => {
  const command = loadMessage<Record<string, Record<string, unknown>>>(
    'apache.rocketmq.v2.TelemetryCommand',
  ).decode(encodeVerifyMessage(record, 'n-1'));
  expect(command['command']).toBe('verifyMessageCommand');
  expect(command['verifyMessageCommand']).toMatchObject({
    nonce: 'n-1',
    message: {
      topic: { resourceNamespace: 'ns', name: 'orders' },
      userProperties: { name: 'value' },
      systemProperties: { messageId: 'M1', tag: 'A', keys: ['k'] },
      body: Buffer.from('body'),
    },
  });
});

test('our own client reads it, and skips other commands', () => {
  const trial = decodeVerifyMessage(encodeVerifyMessage(record, 'n-1'))!;
  expect(trial.nonce).toBe('n-1');
  expect(trial.message).toMatchObject({ messageId: 'M1', receiptHandle: '', deliveryAttempt: 0 });
  expect(decodeVerifyMessage(encodeRecoverOrphanedTransaction(record, 'tx', null))).toBeNull();
});
