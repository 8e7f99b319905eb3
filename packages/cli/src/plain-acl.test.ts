import { afterAll, expect, test } from '@jest/globals';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type PlainAcl, readPlainAcl } from './plain-acl.js';

const directory = mkdtempSync(join(tmpdir(), 'raftmq-plain-acl-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function read(text: string): PlainAcl {
  writeFileSync(join(directory, 'plain_acl.yml'), text);
  return readPlainAcl(join(directory, 'plain_acl.yml'));
}

const ACCOUNT = 'accounts:\n  - accessKey: app\n    secretKey: dummy-secret\n';

test('permissions keep their meaning, and address lists are only reported', () => {
  const { users, trustedAddresses } = read(`
globalWhiteRemoteAddresses: [ 10.10.103.* ]
accounts:
  - accessKey: old-app
    secretKey: 00123456
    whiteRemoteAddress: 192.168.0.*
    defaultTopicPerm: SUB
    topicPerms: [ a=DENY, b=SUB|PUB ]
    groupPerms:
      - g=SUB
  - accessKey: root
    secretKey: dummy-secret
    whiteRemoteAddress:
    admin: true
dataVersion: [ { counter: 1 } ]
`);
  expect(users).toMatchObject([
    { name: 'old-app', password: '00123456', type: 'Normal' },
    { name: 'root', type: 'Super', acl: [] },
  ]);
  expect(
    users[0]!.acl.map((one) => [one.policy, one.decision, one.actions, one.resource].join(' ')),
  ).toEqual([
    'Custom Deny All Topic:a',
    'Default Deny All Topic:a',
    'Custom Allow Pub,Sub Topic:b',
    'Default Deny All Topic:b',
    'Default Allow Sub Topic:*',
    'Custom Allow Sub Group:g',
    'Default Deny All Group:g',
    'Custom Allow Pub Topic:RMQ_SYS_TRACE_TOPIC',
  ]);
  expect(trustedAddresses).toEqual([
    { address: '10.10.103.*', user: null },
    { address: '192.168.0.*', user: 'old-app' },
  ]);
});

test('a permission that the file gives for the trace topic is not widened', () => {
  const { users } = read(`${ACCOUNT}    topicPerms: [ RMQ_SYS_TRACE_TOPIC=DENY ]\n`);
  expect(users[0]!.acl.map(({ decision }) => decision)).toEqual(['Deny', 'Deny']);
});

test.each([
  ['    topicPerms:\n      - a=PUB\n      - b=READ\n', ':6: the permission "READ"'],
  ['    defaultGroupPerm: ANY\n', ':4: the permission "ANY"'],
  ['    topicPerms: [ orders*=PUB ]\n', ':4: expected NAME=PERMISSION'],
  ['    topicPerm: [ a=PUB ]\n', ':4: unknown key'],
  ['    admin: maybe\n', ':4: admin must be'],
  ['  - accessKey: app\n    secretKey: dummy-secret\n', ':4: the account app is defined twice'],
  ['  - accessKey: a/b\n    secretKey: dummy-secret\n', ':4: The username is invalid'],
  ['  - accessKey: other\n', ':4: password can not be blank'],
  ['  - accessKey: other\n    secretKey: dummy-secret: x\n', ':5: invalid YAML'],
])('%j refuses the file with its line, and quotes no secret', (more, error) => {
  expect(() => read(ACCOUNT + more)).toThrow(error);
  expect(() => read(ACCOUNT + more)).not.toThrow('dummy-secret');
});

test('a directory stands for plain_acl.yml and the files in acl/', () => {
  read(ACCOUNT);
  mkdirSync(join(directory, 'acl'));
  writeFileSync(join(directory, 'acl', 'more.yml'), ACCOUNT.replace('app', 'second'));
  expect(readPlainAcl(directory).users.map(({ name }) => name)).toEqual(['app', 'second']);
});
