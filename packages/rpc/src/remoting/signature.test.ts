import { expect, test } from '@jest/globals';
import { signedRequest } from './signature.js';

const CREDENTIALS = { accessKey: 'dummy-user', secretKey: 'dummy-secret' };

test('a send has the signature that the Java client computes', () => {
  const fields = {
    m: 'false',
    k: 'false',
    j: '0',
    i: 'TAGS\x01t\x02',
    h: '0',
    g: '1700000000000',
    a: 'pg',
    b: 'orders',
    c: 'TBW102',
    d: '4',
    e: '0',
    f: '0',
  };
  for (const body of [Buffer.from('hello'), [Buffer.from('he'), Buffer.from('llo')]])
    expect(signedRequest({ code: 310, fields, body }, CREDENTIALS).fields).toEqual({
      ...fields,
      AccessKey: 'dummy-user',
      Signature: 'AKB4ypfFC3MDgfhfeFUvwu3p2jY=',
    });
});

test('a request without a body has the signature that the Go client computes', () => {
  const { fields } = signedRequest({ code: 105, fields: { topic: 'acl-t' } }, CREDENTIALS);
  expect(fields?.['Signature']).toBe('VE3ISMwnot3CMQkpACtlAgDHJBs=');
});
