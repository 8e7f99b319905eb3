import { expect, test } from '@jest/globals';
import { offsetsIn } from './consumers.js';

const JAVA_KEY = '{"brokerName":"broker-a","queueId":2,"topic":"orders"}';
const VALUE = '{"cachedMsgCount":0,"commitOffset":17,"droped":false}';

test.each([
  ['objects as keys', `${JAVA_KEY}:${VALUE}`],
  ['quoted keys', `${JSON.stringify(JAVA_KEY)}:${VALUE}`],
  ['another order of fields', `{"topic":"orders","brokerName":"broker-a","queueId":2}:${VALUE}`],
])('the offsets in running information with %s', (_, entry) => {
  const info = `{"mqTable":{${entry}},"statusTable":{"orders":{"pullRT":1}}}`;
  expect([...offsetsIn(info)]).toEqual([['broker-a/orders/2', 17]]);
});
