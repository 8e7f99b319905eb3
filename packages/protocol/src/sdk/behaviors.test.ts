import { expect, test } from '@jest/globals';
import { remotingSdk } from './behaviors.js';

test.each([
  ['mqadmin 5.1.0', 'JAVA', 433, {}, true],
  ['mqadmin 5.0.0, which sends no reset', 'JAVA', 413, {}, false],
  ['a Java consumer', 'JAVA', 433, { bname: 'broker-a' }, false],
  ['a client in another language', 'GO', 433, {}, false],
])('whether a reset follows the commit of %s', (_, language, version, fields, follows) => {
  expect(remotingSdk.resetsAfterCommit({ language, version, fields })).toBe(follows);
});
