import { describe, expect, test } from '@jest/globals';
import { evaluate, isAllowed, sourceIpOf } from './evaluate.js';
import { onCluster, onSome, onTopic, SUPER_USER, type Permission } from './permission.js';
import { checkUserName, parseAclEntry, type AclEntry, type User } from './user.js';

/** @param text entries such as `Deny Topic:a* Pub,Sub 10.0.0.0/8`, separated by semicolons */
function entries(text: string): AclEntry[] {
  return text
    .split('; ')
    .filter(Boolean)
    .map((line) => {
      const [decision = '', resource = '', actions = 'All', ...sourceIps] = line.split(' ');
      return parseAclEntry({ decision, resource, actions: actions.split(','), sourceIps });
    });
}

const ann = (custom: string, fallback = ''): Pick<User, 'name' | 'type' | 'acl'> => ({
  name: 'ann',
  type: 'Normal',
  acl: { Custom: entries(custom), Default: entries(fallback) },
});
const ORIGIN = { sourceIp: '127.0.0.1', cluster: 'DefaultCluster' };
const SEND = onTopic('acl-t', 'Pub');

function may(user: ReturnType<typeof ann>, permission: Permission, origin = ORIGIN): boolean {
  const allowed = isAllowed(user, permission, origin);
  expect(evaluate(user, permission, origin).isAllowed).toBe(allowed);
  return allowed;
}

describe('a send to acl-t, as RocketMQ 5.5.0 decides it', () => {
  test.each([
    ['Topic:acl-*', 'Topic:acl-t'],
    ['Topic:a*', 'Topic:acl*'],
    ['*', 'Topic:*'],
    ['Topic:acl-t*', 'Topic:acl-t'],
  ])('%s yields to %s', (general, specific) => {
    expect(may(ann(`Deny ${general}; Allow ${specific}`), SEND)).toBe(true);
    expect(may(ann(`Deny ${specific}; Allow ${general}`), SEND)).toBe(false);
  });

  test.each([
    ['Allow *', 'Deny Topic:acl-t', true],
    ['Allow Topic:other', 'Allow Topic:*', true],
    ['Deny Topic:acl-t Sub; Allow Topic:acl* Pub', '', true],
    ['Allow Topic:acl-t Sub', '', false],
    ['Allow Topic:ACL-T; Allow Group:acl-t; Allow Topic:acl-t2*; Allow Topic:acl', '', false],
    ['', '', false],
  ])('Custom [%s], Default [%s]: %s', (custom, fallback, expected) => {
    expect(may(ann(custom, fallback), SEND)).toBe(expected);
  });
});

test('an entry matches only callers from its addresses', () => {
  const user = ann('Allow Topic:acl-t Pub 10.0.0.0/8 2001:db8::/32; Deny Topic:*');
  const from = (address: string): boolean =>
    may(user, SEND, { ...ORIGIN, sourceIp: sourceIpOf(address) });
  for (const inside of ['10.1.2.3:1', '::ffff:10.1.2.3:1', '[2001:db8::1]:1', '2001:db8::1:1'])
    expect(from(inside)).toBe(true);
  for (const outside of ['11.1.2.3:1', '[::1]:1', '']) expect(from(outside)).toBe(false);
});

test('a retry topic is its group, and a dead-letter topic is a topic', () => {
  const user = ann('Allow Group:g Sub');
  expect(may(user, onTopic('%RETRY%g', 'Pub'))).toBe(true);
  expect(may(user, onTopic('%DLQ%g', 'Sub'))).toBe(false);
});

test('cluster entries are compared with the name of the cluster', () => {
  expect(may(ann('Allow Cluster:DefaultCluster Get'), onCluster('Get'))).toBe(true);
  expect(may(ann('Allow Cluster:other Get'), onCluster('Get'))).toBe(false);
});

test.each([
  ['Allow Topic:*', '', true, true],
  ['Allow Topic:*; Deny Topic:secret', '', false, true],
  ['Allow *; Deny Topic:s*; Allow Topic:s', '', false, true],
  ['Allow Topic:*; Deny Topic:secret Pub', 'Deny Topic:hidden', true, true],
  ['Allow Topic:a*', '', false, true],
  ['Deny Topic:a*', 'Allow Topic:ab', false, false],
  ['Allow Group:*', '', false, false],
])('Custom [%s], Default [%s]: all topics %s, some topic %s', (custom, fallback, all, some) => {
  expect(may(ann(custom, fallback), onTopic('', 'Get'))).toBe(all);
  expect(may(ann(custom, fallback), onSome('Topic', 'Get'))).toBe(some);
});

test('no ACL makes a Super user, and none restricts one', () => {
  expect(may(ann('Allow *'), SUPER_USER)).toBe(false);
  expect(may({ ...ann('Deny *'), type: 'Super' }, SUPER_USER)).toBe(true);
});

test("a refusal starts with RocketMQ's text, and says what is missing", () => {
  expect(evaluate(ann(''), SEND, ORIGIN).text).toBe(
    'User:ann has no permission to access Topic:acl-t from 127.0.0.1, no matched policies. The request needs Pub; to grant it, run: raftmq acl grant ann --resource "Topic:acl-t" --actions Pub',
  );
  expect(evaluate(ann('', 'Deny Topic:acl*'), SEND, ORIGIN).text).toBe(
    'User:ann has no permission to access Topic:acl-t from 127.0.0.1, the decision is deny. The Default entry for Topic:acl* denies All, and the request needs Pub.',
  );
  expect(evaluate(ann(''), onTopic("a'b", 'Pub'), ORIGIN).text).not.toContain('raftmq');
});

test('keywords are case-insensitive, and names keep their case', () => {
  expect(entries('aLLow topic:Orders* pub,SUB,Pub')).toEqual([
    { decision: 'Allow', resource: 'Topic:Orders*', actions: ['Pub', 'Sub'], sourceIps: [] },
  ]);
});

test.each([
  ['Allow Queue:q', 'The resource is null.'],
  ['Allow Topic:', 'The resource is invalid.'],
  ['Allow Topic:a*b', 'The resource is invalid.'],
  ['Allow Topic:a Publish', 'The actions is invalid.'],
  ['Allow Topic:a Pub 10.0.*', 'The source ip is invalid.'],
  ['Perhaps Topic:a', 'The decision is null or illegal.'],
])('the entry "%s" is invalid', (entry, text) => {
  expect(() => entries(entry)).toThrow(text);
});

test.each(['', 'a/b', 'a,b', 'a b', 'ä'])('the user name "%s" is invalid', (name) => {
  expect(() => checkUserName(name)).toThrow('The username is');
});
