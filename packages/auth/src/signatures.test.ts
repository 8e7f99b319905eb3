import { expect, test } from '@jest/globals';
import { isGrpcSignature, isRemotingSignature, parseAuthorization } from './signatures.js';

const PASSWORD = 'dummy-secret';

// Captured from the official SDKs; the one with fractions is computed in the Rust SDK's form.
test.each([
  ['20261226T172731Z', 'B30AF87068B087D18250F5A2137B92D08353A9E2'],
  ['20261226T172659Z', 'c96ee918b00487fcd3b18a783ad75dd87d326dcc'],
  ['20261226T172744Z', 'db959001dd13acbc147f47ff468d4be288c854b0'],
  ['20261226T092715Z', '77191EEFCB6A433F7DAA5269D3416FB2FDA08C2D'],
  ['2026-12-26T09:27:15.123456789Z', '228e5fe8d9adc972cf5b7c23110cf48dace62223'],
])('the gRPC signature of %s', (date, signature) => {
  expect(isGrpcSignature(PASSWORD, date, signature)).toBe(true);
  expect(isGrpcSignature('other', date, signature)).toBe(false);
  expect(isGrpcSignature(PASSWORD, `${date} `, signature)).toBe(false);
  for (const damaged of ['', signature.slice(2), `${signature}0`, `${signature}zz`])
    expect(isGrpcSignature(PASSWORD, date, damaged)).toBe(false);
});

test.each([
  ['Credential=ann, SignedHeaders=x-mq-date-time, Signature=AB', 'ann'],
  ['Credential=ann//Rocketmq, SignedHeaders=x-mq-date-time, Signature=AB', 'ann'],
  ['Signature=AB,Credential=a=b', 'a=b'],
  ['Credential=//Rocketmq, SignedHeaders=x-mq-date-time, Signature=AB', ''],
  ['Credential=, SignedHeaders=x-mq-date-time, Signature=AB', ''],
])('the header with %s names the user "%s"', (parts, userName) => {
  expect(parseAuthorization(`MQv2-HMAC-SHA1 ${parts}`)).toEqual({ userName, signature: 'AB' });
});

const SEND = {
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
  AccessKey: 'dummy-user',
};
const ROUTE = {
  topic: 'acl-t',
  AccessKey: 'dummy-user',
  Signature: 'VE3ISMwnot3CMQkpACtlAgDHJBs=',
};
const isSigned = (fields: Record<string, string>, body = '', version = 479): boolean =>
  isRemotingSignature(PASSWORD, { fields, body: Buffer.from(body), version });

test('a remoting signature covers the sorted fields, the token and the body', () => {
  const send = { ...SEND, Signature: 'AKB4ypfFC3MDgfhfeFUvwu3p2jY=' };
  expect(isSigned(send, 'hello')).toBe(true);
  expect(isSigned(send, 'hellO')).toBe(false);
  expect(isSigned({ ...send, b: 'others' }, 'hello')).toBe(false);
  expect(isSigned(SEND, 'hello')).toBe(false);
  const token = { SecurityToken: 'dummy-token' };
  expect(isSigned({ ...SEND, ...token, Signature: 'LgK/8H7SR37gSjJ+A3JAZ9zmMcw=' }, 'hello')).toBe(
    true,
  );
  expect(isSigned(ROUTE)).toBe(true);
  // The Go client sends its token without signing it.
  expect(isSigned({ ...ROUTE, ...token })).toBe(false);
});

test('old clients do not sign the flag of a query by id', () => {
  const query = { ...ROUTE, _UNIQUE_KEY_QUERY: 'true' };
  expect([399, 401].map((version) => isSigned(query, '', version))).toEqual([true, false]);
});
