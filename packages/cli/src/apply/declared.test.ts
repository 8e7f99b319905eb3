import { expect, test } from '@jest/globals';
import { declaredIn } from './declared.js';
import { documentsOf } from './input.js';

const read = (text: string): ReturnType<typeof declaredIn> =>
  declaredIn(documentsOf('a.yaml', text), { variables: { SET: 'dummy' }, directory: '' });

test.each([
  ['topic: []', /a.yaml:1: topic: unknown key; did you mean "topics"/],
  ['topics:\n  - name: a\n    queue: 3', /a.yaml:3: topics\[0\].queue: unknown key.*"queues"/],
  ['topics:\n  - queues: 3', /a.yaml:2: .*"name" is missing/],
  ['topics:\n  - name: a b', /a.yaml:2: .*not allowed/],
  ['topics:\n  - name: 7', /put a number in quotes/],
  ["topics:\n  - name: '%DLQ%g'", /declare the consumer group/],
  ['topics:\n  - {name: a, retention: 3}', /must have a unit/],
  ['topics:\n  - {name: a, retentionSize: 0B}', /above 0, or none/],
  ['topics:\n  - {name: a, queues: }', /integer from 1/],
  ['topics: [{name: a}]\n---\ntopics: [{name: a}]', /a.yaml:3: .*also declared at a.yaml:1/],
  ['topics: []\ntopics: []', /a.yaml:2: invalid YAML/],
  ['topics:\n  - {name: a, type: X}\n  - {name: b, queues: 0}', /a.yaml:2: .*\n.*a.yaml:3: /],
  ['consumerGroups: [{name: g, consumeFrom: 2026-02-31T00:00:00Z}]', /time with its zone/],
  ['consumerGroups: [{name: g, consumeFrom: 2h}]', /time with its zone/],
  ['consumerGroups: [{name: g, retryPolicy: {waits: []}}]', /has 0 waits/],
  ['consumerGroups: [{name: g, retryPolicy: {waits: [1s], max: 2s}}]', /max: unknown key/],
  ['users: [{name: u, permissions: [{role: consumer, topics: [t]}]}]', /needs a topic and a/],
  ['users: [{name: u, permissions: [{resource: "*", actions: [Eat]}]}]', /"Eat" is not one of/],
  [
    'users: [{name: u, permissions: [{role: producer, topics: [t]}, {role: producer, topics: [t], decision: Deny}]}]',
    /one entry per resource/,
  ],
  ['quotas: [{kind: topic, name: t, limits: {groups: 1}}]', /not to a topic/],
  ['users: [{name: u, permissions: [{role: read-only, topics: []}]}]', /topics: is empty/],
  ['users: [{name: u, permissions: [{role: read-only, groups: []}]}]', /groups: is empty/],
  ['# nothing', /the input is empty/],
])('%j is refused', (text, message) => expect(() => read(text)).toThrow(message));

test.each([
  'users: [{name: u, password: dummy-secret}]',
  'users: [{name: u, password:dummy-secret}]',
  'users: [{name: u, password=dummy-secret}]',
  'users: [{name: u, passwordEnv: dummy-secret}]',
  'users: [{name: u, passwordFile: dummy-secret}]',
  'users:\n  - password: "dummy-secret\n',
  'users:\n  - password: |dummy-secret\n',
  'users:\n  - password: *dummy-secret\n',
])('the error for %j does not quote the password', (text) => {
  expect(() => read(text)).toThrow(/a\.yaml/);
  expect(() => read(text)).not.toThrow(/dummy-secret/);
});

test('anchors and merge keys work, and a section without a value counts as absent', () => {
  const declared = read('topics:\n  - &t {name: a, queues: 2}\n  - {<<: *t, name: b}\nusers:');
  expect([...declared.values()].map((section) => [...section.values()])).toEqual([
    [
      { given: { name: 'a', queues: 2 }, position: 'a.yaml:2' },
      { given: { name: 'b', queues: 2 }, position: 'a.yaml:3' },
    ],
  ]);
});
