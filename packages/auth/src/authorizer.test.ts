import { createHmac } from 'node:crypto';
import { describe, expect, test } from '@jest/globals';
import { silentLogger, systemClock } from '@raftmq/base';
import { requestCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { RemotingAuthRequest } from './auth-requests.js';
import { Authorizer } from './authorizer.js';
import { type User } from './user.js';

const ADMIN: User = {
  name: 'admin',
  password: 'dummy-password',
  passwordId: '1',
  type: 'Super',
  status: 'enable',
  acl: { Custom: [], Default: [] },
};

describe('in audit mode, before the users are known to be current', () => {
  function start(users: User[]) {
    const authorizer = new Authorizer({
      settings: { clusterSecretFile: '', trustUnsignedBrokers: false },
      mode: 'audit',
      holdMs: 60_000,
      clock: systemClock,
      logger: silentLogger,
    });
    const directory = {
      isReady: false,
      find: (name: string) => users.find((user) => user.name === name) ?? null,
      watch: () => () => undefined,
    };
    authorizer.useDirectory(directory);
    const request = (code: number, password = ADMIN.password): RemotingAuthRequest => {
      const Signature = createHmac('sha1', password).update('admin').digest('base64');
      const frame = { code, fields: { AccessKey: 'admin', Signature }, body: Buffer.alloc(0) };
      return new RemotingAuthRequest(authorizer, frame as unknown as Frame, null, '127.0.0.1:1');
    };
    return { authorizer, directory, request };
  }

  test('a request has its user if this replica knows the password', () => {
    const { authorizer, request } = start([ADMIN]);
    const right = request(requestCode.UPDATE_AND_CREATE_TOPIC);
    const wrong = request(requestCode.UPDATE_AND_CREATE_TOPIC, 'dummy-other');
    expect(authorizer.hold(right, 0, () => Infinity)).toBeNull();
    expect([right, wrong].map((one) => authorizer.authorize(one))).toEqual([null, null]);
    expect([right.userName, wrong.userName]).toEqual(['admin', null]);
    expect(authorizer.audit.events()).toEqual([]);
  });

  test('only a change waits for its user', async () => {
    const users: User[] = [];
    const { authorizer, directory, request } = start(users);
    expect(authorizer.hold(request(requestCode.SEND_MESSAGE), 0, () => Infinity)).toBeNull();
    const change = request(requestCode.UPDATE_AND_CREATE_TOPIC);
    const held = authorizer.hold(change, 0, () => Infinity);
    expect(held).not.toBeNull();
    users.push(ADMIN);
    directory.isReady = true;
    await held;
    authorizer.authorize(change);
    expect(change.userName).toBe('admin');
  });
});
