import { expect, jest, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { peekStatusCode, statusCode } from '@raftmq/protocol';
import { loadService } from '@raftmq/rpc';
import { ApiFixture, callContext } from '../../testing/api-fixture.js';
import { messagingServiceMethods } from './methods.js';
import { MESSAGING_SERVICE } from './pipeline.js';

test.each(['AckMessage', 'ChangeInvisibleDuration', 'UpdateOffset'])(
  '%s is charged, and counts as in flight until its refusal',
  async (name) => {
    const api = await ApiFixture.start();
    api.addTopic({ name: 't' });
    const { writes } = api.services.quotas;
    const held: number[] = [];
    jest.spyOn(writes, 'admit').mockImplementation((user) => {
      held.push(writes.inFlight.heldBy(user));
      throw new MqError('TOO_MANY_REQUESTS');
    });
    const { path, request } = loadService(MESSAGING_SERVICE).get(name)!;
    const method = messagingServiceMethods(api.services).find((one) => one.path === path);
    if (method?.kind !== 'unary') throw new Error(`${name} is not unary`);
    const topic = { name: 't' };
    const bytes = request.encode({
      topic,
      group: { name: 'g' },
      entries: [{ receiptHandle: 'h' }],
      invisibleDuration: { seconds: 10 },
      messageQueue: { topic, broker: { name: 'broker-a' } },
    });
    const context = callContext(path, { 'x-mq-client-id': 'c' });
    context.caller = { ...INTERNAL_CALLER, userName: 'a', isChecked: true };
    expect(peekStatusCode(await method.handler(bytes, context))).toBe(statusCode.TOO_MANY_REQUESTS);
    expect([...held, writes.inFlight.heldBy('a')]).toEqual([1, 0]);
  },
);
