/* A transaction check for a producer that is connected only to another broker group. */

import { expect, test } from '@jest/globals';
import { requestCode, sysFlag } from '@raftmq/protocol';
import { startCluster } from '../../harness/index.js';

const HALF = { TRAN_MSG: 'true', PGROUP: 'senders' };

test('another broker group carries the check, and forwards the decision', async () => {
  const settings = {
    transactionCheckFirstMs: 200,
    transactionCheckIntervalMs: 200,
    transactionCheckMax: 1_000,
  };
  const cluster = await startCluster({ groups: 2, settings });
  await cluster.createTopic('orders', 'TRANSACTION');
  const connect = (brokerGroup: string) => cluster.remoting(cluster.node(0, brokerGroup));
  const lost = connect('broker-a');
  await lost.send('orders', 'paid', HALF, { f: sysFlag.TRANSACTION_PREPARED });
  lost.close();

  const kept = connect('broker-b');
  await kept.ok('HEART_BEAT', {}, { clientID: 'one', producerDataSet: [{ groupName: 'senders' }] });
  const check = () => kept.asked.find(({ code }) => code === requestCode.CHECK_TRANSACTION_STATE);
  await cluster.eventually('the check arrives', () => check() !== undefined);
  const { fields } = check()!;
  await kept.ok('END_TRANSACTION', {
    bname: fields['bname']!,
    tranStateTableOffset: fields['tranStateTableOffset']!,
    msgId: fields['msgId']!,
    producerGroup: 'senders',
    commitOrRollback: sysFlag.TRANSACTION_COMMIT,
    fromTransactionCheck: 'true',
  });
  const messages = await connect('broker-a').pull('orders');
  expect(messages.map(({ body }) => String(body))).toEqual(['paid']);
});
