import { expect, test } from '@jest/globals';
import { type Frame } from '@raftmq/rpc';
import { REMOTING_AUDIT } from './remoting-audit.js';

test.each([
  [
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
    { groupName: 'a', GroupName: 'b' },
    { resource: 'Group:b' },
  ],
  [
    'UPDATE_AND_CREATE_TOPIC_LIST',
    { TopicConfigList: [{ topicName: 'a', TopicName: 'b' }] },
    { resource: 'Topic:b' },
  ],
  [
    'AUTH_UPDATE_USER',
    { userType: 'Normal', UserType: 'Super', Password: 'dummy' },
    { details: { userType: 'Super', setsPassword: 'true' } },
  ],
  [
    'AUTH_CREATE_ACL',
    { Subject: 'User:a', Policies: [{ Entries: [{ resource: 'Topic:a', Resource: '*', x: 1 }] }] },
    { resource: 'User:a', details: { policies: '[{"entries":[{"resource":"*"}]}]' } },
  ],
] as const)('%s is recorded as the handler reads it, in any case', (name, json, change) => {
  const request = { fields: {}, body: Buffer.from(JSON.stringify(json)) } as Frame;
  expect(REMOTING_AUDIT[name]!(request, true)).toMatchObject(change);
});
