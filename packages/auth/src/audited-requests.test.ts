import { expect, jest, test } from '@jest/globals';
import { Cancellation, MqError } from '@raftmq/base';
import { failureResponse, requestCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { type AuditLog } from './audit-log.js';
import { auditedHandler } from './audited-requests.js';
import { type Caller } from './caller.js';

test.each([
  ['REQUEST_TIMEOUT', 'no response', 'unknown'],
  ['TOPIC_NOT_FOUND', 'topic deadlines does not exist', 'failure'],
] as const)(
  'a remoting change that fails with %s (%s) is audited as %s',
  async (code, error, result) => {
    const changed = jest.fn();
    const respond = async () => failureResponse(new MqError(code, error));
    const handle = auditedHandler({ changed } as unknown as AuditLog, respond);
    const request = { code: requestCode.DELETE_TOPIC_IN_BROKER } as Frame;
    await handle(request, null, {} as Caller, new Cancellation());
    expect(changed.mock.calls[0]![2]).toEqual({ result, error });
  },
);

test('the response to a change waits for its event', async () => {
  const order: string[] = [];
  const changed = async (): Promise<void> => {
    await new Promise(setImmediate);
    order.push('written');
  };
  const handle = auditedHandler({ changed } as unknown as AuditLog, async () => ({ code: 0 }));
  const request = { code: requestCode.DELETE_TOPIC_IN_BROKER } as Frame;
  await handle(request, null, {} as Caller, new Cancellation());
  expect(order).toEqual(['written']);
});
